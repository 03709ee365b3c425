package rowcodec

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"math/bits"
	"reflect"
	"slices"
	"sync"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

// findings is what decoding learns besides the value.
type findings struct {
	// unknown is set if a field was skipped.
	unknown bool
	// interned is the writer's dictionary of strings, up to the first skipped field that may have added to it.
	interned []string
}

// decoder reads MessagePack into addressable values.
type decoder struct {
	findings
	// rest is the unread data. The library reads a part of it through reader.
	rest   []byte
	reader bytes.Reader
	lib    msgpack.Decoder
	// skippedText is set if a skipped field may have had a string.
	skippedText bool
	// ignoreVerbatim makes the decoder pass verbatim strings to their methods.
	ignoreVerbatim bool
}

var decoders = sync.Pool{New: func() any { return new(decoder) }}

func decodeMsgpack(p *plan, data []byte, v reflect.Value, ignoreVerbatim bool) (_ findings, err error) {
	if p.flat && p.decodeFlat(data, v) {
		return findings{}, nil
	}
	// After this, lengths and depth can be trusted.
	if err := msgpackscan.Check(data); err != nil {
		return findings{}, err
	}
	defer catchPanic(&err)
	d := decoders.Get().(*decoder)
	d.rest = data
	d.ignoreVerbatim = ignoreVerbatim
	d.lib.Reset(&d.reader)
	err = d.value(p, v)
	found := d.findings
	*d = decoder{lib: d.lib}
	decoders.Put(d)
	return found, err
}

// borrow returns the library's decoder, at the next value. resume continues where that decoder has stopped.
func (d *decoder) borrow() *msgpack.Decoder {
	d.reader.Reset(d.rest)
	return &d.lib
}

func (d *decoder) resume() { d.rest = d.rest[len(d.rest)-d.reader.Len():] }

// next reads a token, and resolves a reference to an interned string.
func (d *decoder) next(t *msgpackscan.Token) error {
	rest, err := t.Read(d.rest)
	if err != nil || !isReference(t) {
		d.rest = rest
		return err
	}
	text, err := d.borrow().DecodeString()
	d.resume()
	*t = msgpackscan.Token{Kind: msgpackscan.String, Bytes: []byte(text)}
	return err
}

func (d *decoder) value(p *plan, v reflect.Value) error {
	switch {
	case len(d.rest) == 0:
		return io.ErrUnexpectedEOF
	case p.isVerbatim(d.rest) && !d.ignoreVerbatim:
		return d.plain(p.withoutMethods(), v)
	case p.form == formPointer && p.elem.isVerbatim(d.rest) && !d.ignoreVerbatim:
		v.Set(reflect.New(p.elem.typ))
		return d.value(p.elem, v.Elem())
	case p.wrapsInlinable():
		return d.promoted(p, v)
	case p.form == formCustom:
		return d.custom(p, v)
	case d.rest[0] == msgpcode.Nil:
		d.rest = d.rest[1:]
		v.SetZero()
		return nil
	case p.form == formInterface, p.form == formPointer && p.elem.form == formCustom && !p.elem.wrapsInlinable():
		return d.custom(p, v)
	case p.form == formPointer:
		v.Set(reflect.New(p.elem.typ))
		return d.value(p.elem, v.Elem())
	case p.form == formTime:
		return d.time(v)
	case p.inherits != nil:
		return d.inheriting(p, v)
	}
	return d.plain(p, v)
}

func (d *decoder) plain(p *plan, v reflect.Value) error {
	if p.hasInlinable {
		stored, _ := parseMsgpack(d.rest)
		p = p.withInlined(stored)
	}
	var t msgpackscan.Token
	if err := d.next(&t); err != nil {
		return err
	}
	switch {
	case p.form == formString && isText(&t):
		v.SetString(string(t.Bytes))
	case t.Kind == msgpackscan.Int || t.Kind == msgpackscan.Uint:
		return setInteger(p, v, &t)
	case p.form == formBool && t.Kind == msgpackscan.Bool:
		v.SetBool(t.Number == 1)
	case p.form == formFloat && t.Kind == msgpackscan.Float32:
		v.SetFloat(float64(math.Float32frombits(uint32(t.Number))))
	case p.form == formFloat && t.Kind == msgpackscan.Float64:
		f := math.Float64frombits(t.Number)
		v.SetFloat(f)
		if v.Float() != f && !math.IsNaN(f) {
			return doesNotFit(f, p)
		}
	case (p.form == formInt || p.form == formUint) && t.Kind == msgpackscan.Float32:
		return setWhole(p, v, float64(math.Float32frombits(uint32(t.Number))))
	case (p.form == formInt || p.form == formUint) && t.Kind == msgpackscan.Float64:
		return setWhole(p, v, math.Float64frombits(t.Number))
	case p.form == formBytes && isText(&t):
		if v.Kind() == reflect.Slice {
			v.SetBytes(bytes.Clone(t.Bytes))
		} else if copy(v.Bytes(), t.Bytes) < len(t.Bytes) {
			return doesNotFit(fmt.Sprint(len(t.Bytes), " bytes"), p)
		}
	case p.form == formList && t.Kind == msgpackscan.Array:
		return d.list(p, v, int(t.Number))
	case p.form == formMap && t.Kind == msgpackscan.Map:
		return d.pairs(p, v, int(t.Number))
	case p.form == formStruct && t.Kind == msgpackscan.Map:
		return d.structFromMap(p, v, int(t.Number))
	case p.form == formStruct && t.Kind == msgpackscan.Array:
		return d.structFromArray(p, v, int(t.Number))
	default:
		return mismatch(p.typ, &t)
	}
	return nil
}

func isText(t *msgpackscan.Token) bool {
	return t.Kind == msgpackscan.String || t.Kind == msgpackscan.Binary
}

func mismatch(expected any, found *msgpackscan.Token) error {
	return fmt.Errorf("expected %v, found a msgpack %v; use the type that wrote the row", expected, found.Kind)
}

func setInteger(p *plan, v reflect.Value, t *msgpackscan.Token) error {
	signed := int64(t.Number)
	negative := t.Kind == msgpackscan.Int && signed < 0
	var fits bool
	switch p.form {
	case formInt:
		v.SetInt(signed)
		fits = v.Int() == signed && negative == (signed < 0)
	case formUint:
		v.SetUint(t.Number)
		fits = v.Uint() == t.Number && !negative
	case formFloat:
		magnitude := t.Number
		f := float64(magnitude)
		if negative {
			magnitude = -magnitude
			f = float64(signed)
		}
		v.SetFloat(f)
		const float64Precision = 53
		fits = v.Float() == f && bits.Len64(magnitude)-bits.TrailingZeros64(magnitude) <= float64Precision
	default:
		return mismatch(p.typ, t)
	}
	if fits {
		return nil
	}
	if negative {
		return doesNotFit(signed, p)
	}
	return doesNotFit(t.Number, p)
}

// setWhole sets an integer to a float that has exactly that value.
func setWhole(p *plan, v reflect.Value, f float64) error {
	switch {
	case f != math.Trunc(f), f < -(1 << 63), f >= 1<<64:
		return doesNotFit(f, p)
	case f < 0:
		return setInteger(p, v, &msgpackscan.Token{Kind: msgpackscan.Int, Number: uint64(int64(f))})
	}
	return setInteger(p, v, &msgpackscan.Token{Kind: msgpackscan.Uint, Number: uint64(f)})
}

func (d *decoder) time(v reflect.Value) error {
	at, err := d.borrow().DecodeTime()
	d.resume()
	*timeIn(v) = at.UTC()
	return err
}

func (d *decoder) custom(p *plan, v reflect.Value) (err error) {
	defer catchPanic(&err)
	var t msgpackscan.Token
	if _, err := t.Read(d.rest); err == nil && t.Kind == msgpackscan.Map && p.indirect().isCustomStruct() {
		d.unknown = true
	}
	d.unknown = d.unknown || p.indirect().isCustomContainer()
	if err := d.borrow().DecodeValue(v); err != nil {
		if d.former(p, v) {
			return nil
		}
		return p.withMissingMethod(err)
	}
	detachCustom(p, v)
	d.rest, err = msgpackscan.Skip(d.rest) // A method may leave a part of its value unread.
	return err
}

// inheriting decodes a struct with promoted methods, from its fields or from what those methods wrote.
func (d *decoder) inheriting(p *plan, v reflect.Value) error {
	start := d.rest
	stored, _ := parseMsgpack(start)
	if stored.shape != shapeMap {
		return d.custom(p, v)
	}
	if m := msgpackFormat.unmarshaler(p.typ); m != customDecode && m != unmarshalMsgpack {
		return d.plain(p, v)
	}
	// These methods can write a map too.
	if !slices.ContainsFunc(stored.children, func(n *node) bool { return p.isInherited(p.byName[n.name]) }) {
		return d.promoted(p, v)
	}
	err := d.plain(p, v)
	if failed, ok := err.(*fieldError); ok && failed.path == "."+p.inherits.Name {
		// The methods use the name of their type as a key.
		d.rest = start
		v.SetZero()
		return d.custom(p, v)
	}
	return err
}

func (d *decoder) list(p *plan, v reflect.Value, count int) error {
	switch {
	case v.Kind() == reflect.Array:
		if count > v.Len() {
			return doesNotFit(fmt.Sprint(count, " elements"), p)
		}
	case count == 0:
		v.Set(reflect.MakeSlice(p.typ, 0, 0))
	default:
		v.SetZero()
		v.Grow(count)
		v.SetLen(count)
	}
	for i := range count {
		if err := d.value(p.elem, v.Index(i)); err != nil {
			return inElement(i, err)
		}
	}
	return nil
}

func (d *decoder) pairs(p *plan, v reflect.Value, count int) (err error) {
	defer catchPanic(&err) // The key of a map[any]T may be unhashable.
	v.Set(reflect.MakeMapWithSize(p.typ, count))
	key := p.key.zero()
	elem := p.elem.zero()
	for range count {
		if err := d.value(p.key, key); err != nil {
			return err
		}
		if err := d.value(p.elem, elem); err != nil {
			return inElement(key, err)
		}
		v.SetMapIndex(key, elem)
		key = p.key.recycle(key)
		elem = p.elem.recycle(elem)
	}
	return nil
}

// recycle returns a zero value. It reuses v unless a method may have kept a pointer into it.
func (p *plan) recycle(v reflect.Value) reflect.Value {
	if p.traits&hasDoubt != 0 {
		return p.zero()
	}
	v.SetZero()
	return v
}

func (d *decoder) structFromArray(p *plan, v reflect.Value, count int) error {
	if count != 0 && count != len(p.fields) {
		return fmt.Errorf("expected the %d fields of %v, found an array of %d", len(p.fields), p.typ, count)
	}
	for _, f := range p.fields[:count] {
		if err := d.field(f, f.allocate(v)); err != nil {
			return inField(f.goName, err)
		}
	}
	return nil
}

func (d *decoder) structFromMap(p *plan, v reflect.Value, count int) error {
	for i := range count {
		var name msgpackscan.Token
		if err := d.next(&name); err != nil {
			return err
		}
		if !isText(&name) && name.Kind != msgpackscan.Nil {
			return mismatch("a field name", &name)
		}
		if f := p.byName[string(name.Bytes)]; f != nil {
			start := d.rest
			err := d.field(f, f.allocate(v))
			if err != nil && p.lossy && recurs(f.name, start, count-i-1) {
				// The value belongs to a shadowed field of another type.
				f.of(v).SetZero()
				d.rest, err = msgpackscan.Skip(start)
			}
			if err != nil {
				return inField(f.goName, err)
			}
		} else if err := d.otherKey(p, v, name.Bytes); err != nil {
			return err
		}
	}
	return nil
}

// recurs reports whether name is the key of one of the pairs that follow the first value of data.
func recurs(name string, data []byte, pairs int) bool {
	for range pairs {
		key, _ := msgpackscan.Skip(data)
		data, _ = msgpackscan.Skip(key)
		if msgpackName(key[:len(key)-len(data)]) == name {
			return true
		}
	}
	return false
}

// otherKey decodes private content, or skips an unknown field.
func (d *decoder) otherKey(p *plan, v reflect.Value, name []byte) (err error) {
	var t msgpackscan.Token
	switch {
	case p.privateKey == "" || p.privateKey != string(name):
		if _, err := t.Read(d.rest); err != nil {
			return err
		}
		d.unknown = true
		d.skippedText = d.skippedText || isText(&t) || t.Kind == msgpackscan.Array || t.Kind == msgpackscan.Map
		d.rest, err = msgpackscan.Skip(d.rest)
		return err
	case p.privateKey == timeKey:
		return d.time(v)
	}
	if err := d.next(&t); err != nil {
		return err
	}
	if !isText(&t) {
		return mismatch("JSON text", &t)
	}
	return p.setPrivateJSON(v, bytes.Clone(t.Bytes))
}

func (d *decoder) field(f *field, v reflect.Value) error {
	if f.alias != "" {
		v.SetZero() // The last name wins.
	}
	if f.intern && (v.Kind() == reflect.String || v.Kind() == reflect.Interface) {
		return d.internedField(f, v)
	}
	return d.value(f.plan, v)
}
