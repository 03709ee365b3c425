package rowcodec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

const (
	// maxRecursion stops at cycles. Unlike msgpackscan.MaxDepth, it also counts pointers and interfaces.
	maxRecursion = 10 * msgpackscan.MaxDepth
	// maxAliasNesting limits how many nested fields are written under both names, since each doubles the size.
	maxAliasNesting = 3
	// aliasMark is the header of both names of a field that has an alias. Other names have the shortest header.
	aliasMark = 0xda // str 16
)

var errTooDeep = fmt.Errorf("the value has a cycle or is nested more than %d deep; store keys instead of pointers",
	msgpackscan.MaxDepth)

// encoder writes MessagePack. Its methods take addressable values.
type encoder struct {
	out *bytes.Buffer
	lib *msgpack.Encoder
	// verify is set once something is written that may not read back equal.
	verify bool
	// depth counts the calls of value, and nesting those for arrays and maps.
	depth, nesting int
	// aliases counts the enclosing fields that are written twice. inAlias is set in the second copy.
	aliases int
	inAlias bool
	// noIntern is set after a field with an alias, because readers disagree on how many strings it has.
	noIntern bool
	// inInterface is set while the content of an interface is written.
	inInterface bool
	attempt     attempt
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func encodeMsgpack(p *plan, v reflect.Value, a attempt) (data []byte, verify bool, err error) {
	defer catchPanic(&err)
	e := encoder{out: buffers.Get().(*bytes.Buffer), lib: msgpack.GetEncoder(), attempt: a}
	defer buffers.Put(e.out)
	defer msgpack.PutEncoder(e.lib)
	e.out.Reset()
	e.lib.Reset(e.out)
	e.lib.UseCompactInts(true)
	if p.form == formCustom && v.Kind() != reflect.Pointer && a == byMethods {
		err = e.custom(v.Addr())
	} else {
		err = e.value(p, v)
	}
	return bytes.Clone(e.out.Bytes()), e.verify, err
}

func (e *encoder) value(p *plan, v reflect.Value) error {
	switch p.form {
	case formBool:
		return e.lib.EncodeBool(v.Bool())
	case formInt, formUint:
		return e.integer(v)
	case formFloat:
		if v.Kind() == reflect.Float32 {
			return e.lib.EncodeFloat32(float32(v.Float()))
		}
		return e.lib.EncodeFloat64(v.Float())
	case formString:
		return e.lib.EncodeString(v.String())
	case formBytes:
		return e.lib.EncodeBytes(v.Bytes())
	case formTime:
		return e.lib.EncodeTime(*timeIn(v))
	case formCustom:
		return e.bareOrCustom(p, p, v, v)
	}
	if nilable(p.typ) && v.IsNil() {
		return e.lib.EncodeNil()
	}
	if e.depth == maxRecursion {
		return errTooDeep
	}
	e.depth++
	var err error
	switch p.form {
	case formPointer:
		err = e.pointer(p, v)
	case formInterface:
		err = e.dynamic(p, v)
	default:
		err = e.container(p, v)
	}
	e.depth--
	return err
}

func (e *encoder) integer(v reflect.Value) error {
	switch {
	case e.inInterface && v.Kind() != reflect.Int8:
		// The stored width selects the Go type that is read back. The shortest form of an int8 already does,
		// and keeps the bytes of a small int the same when it is read and written again.
		e.lib.UseCompactInts(false)
		defer e.lib.UseCompactInts(true)
		return e.lib.EncodeValue(v)
	case v.CanInt():
		return e.lib.EncodeInt(v.Int())
	}
	return e.lib.EncodeUint(v.Uint())
}

func (e *encoder) container(p *plan, v reflect.Value) (err error) {
	if e.nesting == msgpackscan.MaxDepth {
		return errTooDeep
	}
	e.verify = e.verify || p.doubtful
	e.nesting++
	switch {
	case p.form == formList:
		err = e.list(p, v)
	case p.form == formMap:
		err = e.pairs(p, v)
	case p.asArray && p.inherits == nil:
		err = e.structAsArray(p, v)
	default:
		err = e.structAsMap(p, v)
	}
	e.nesting--
	return err
}

// bareOrCustom writes v without its methods if it must. Otherwise it calls the method of receiver, which is v or its
// address, and has the plan place.
func (e *encoder) bareOrCustom(p, place *plan, v, receiver reflect.Value) error {
	if e.attempt == byMethods {
		return e.custom(receiver)
	}
	data := p.zeroEncoding(v, place, e.inInterface)
	if data == nil {
		data = p.bareEncoding(v, e.attempt, e.inInterface)
	}
	switch {
	case data != nil:
		e.out.Write(data)
		return nil
	case p.isOnlyRead():
		return e.value(p.withoutMethods(), v)
	}
	return e.custom(receiver)
}

func (e *encoder) custom(v reflect.Value) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w; change the value, or %s", err, msgpackFormat.remedy())
		}
	}()
	defer catchPanic(&err)
	e.verify = true
	start := e.out.Len()
	if err := e.lib.EncodeValue(v); err != nil {
		return err
	}
	return msgpackscan.Check(e.out.Bytes()[start:])
}

func (e *encoder) pointer(p *plan, v reflect.Value) error {
	if p.elem.form == formCustom {
		return e.bareOrCustom(p.elem, p, v.Elem(), v)
	}
	// An interface keeps no pointers, so a pointer to nil has the content nil there.
	if e.inInterface || !nilable(p.elem.typ) || !v.Elem().IsNil() {
		return e.value(p.elem, v.Elem())
	}
	switch p.elem.typ.Kind() {
	case reflect.Slice:
		return e.value(p.elem, copyOf(reflect.MakeSlice(p.elem.typ, 0, 0)))
	case reflect.Map:
		return e.value(p.elem, copyOf(reflect.MakeMap(p.elem.typ)))
	}
	return errors.New("a pointer to nil would read back as a nil pointer; remove one level of indirection")
}

func (e *encoder) dynamic(p *plan, v reflect.Value) error {
	if p.typ == errorType {
		return e.custom(v)
	}
	outer := e.inInterface
	e.inInterface = true
	defer func() { e.inInterface = outer }()
	held := p.held(v.Elem().Type())
	if v.NumMethod() == 0 && (held.exact() || held.form == formFloat) {
		return e.value(held, v.Elem()) // Scalars need no address.
	}
	e.verify = true
	return e.value(held, copyOf(v.Elem()))
}

func (e *encoder) list(p *plan, v reflect.Value) error {
	if err := e.lib.EncodeArrayLen(v.Len()); err != nil {
		return err
	}
	for i := range v.Len() {
		if err := e.value(p.elem, v.Index(i)); err != nil {
			return inElement(i, err)
		}
	}
	return nil
}

func (e *encoder) pairs(p *plan, v reflect.Value) error {
	if p.typ == stringMapType {
		return e.lib.EncodeValue(v)
	}
	if err := e.lib.EncodeMapLen(v.Len()); err != nil {
		return err
	}
	key := p.key.zero()
	elem := p.elem.zero()
	for iter := v.MapRange(); iter.Next(); {
		key.SetIterKey(iter)
		elem.SetIterValue(iter)
		if err := e.value(p.key, key); err != nil {
			return err
		}
		if err := e.value(p.elem, elem); err != nil {
			return inElement(key, err)
		}
	}
	return nil
}

func (e *encoder) structAsArray(p *plan, v reflect.Value) error {
	if err := e.lib.EncodeArrayLen(len(p.fields)); err != nil {
		return err
	}
	for _, f := range p.fields {
		if err := e.field(f, f.of(v)); err != nil {
			return inField(f.goName, err)
		}
	}
	return nil
}

func (e *encoder) structAsMap(p *plan, v reflect.Value) error {
	private, err := p.privateContent(v)
	if err != nil {
		return err
	}
	count := 0
	if private != nil {
		count++
	}
	written := make([]*field, 0, 32)
	for _, f := range p.fields {
		if (f.omitEmpty || f.behindPointer) && p.omits(f, f.of(v)) {
			continue
		}
		written = append(written, f)
		if f.alias != "" && e.aliases < maxAliasNesting {
			count++
		}
	}
	if err := e.lib.EncodeMapLen(count + len(written)); err != nil {
		return err
	}
	for _, f := range written {
		if err := e.namedField(f, f.of(v)); err != nil {
			return inField(f.goName, err)
		}
	}
	if private != nil {
		return e.lib.EncodeMulti(p.privateKey, private)
	}
	return nil
}

func (e *encoder) namedField(f *field, v reflect.Value) error {
	if f.alias != "" && e.aliases < maxAliasNesting {
		return e.bothNames(f, v)
	}
	name := f.name
	if f.alias != "" && e.inAlias {
		name = f.alias
	}
	if err := e.lib.EncodeString(name); err != nil {
		return err
	}
	return e.field(f, v)
}

func (e *encoder) bothNames(f *field, v reflect.Value) error {
	e.noIntern = true
	e.aliases++
	for _, name := range []string{f.name, f.alias} {
		e.inAlias = name == f.alias
		e.out.Write([]byte{aliasMark, byte(len(name) >> 8), byte(len(name))})
		e.out.WriteString(name)
		if err := e.field(f, v); err != nil {
			return err
		}
	}
	e.aliases--
	return nil
}

func (e *encoder) field(f *field, v reflect.Value) error {
	if !v.IsValid() {
		return e.lib.EncodeNil()
	}
	if !f.intern {
		return e.value(f.plan, v)
	}
	text := v
	if v.Kind() == reflect.Interface {
		e.verify = true
		text = v.Elem()
	}
	if text.Kind() != reflect.String {
		return e.value(f.plan, v)
	}
	e.lib.UseInternedStrings(!e.noIntern)
	defer e.lib.UseInternedStrings(false)
	return e.lib.EncodeString(text.String())
}

type zeroer interface{ IsZero() bool }

// omits reports whether the field f of p is left out when it has the value v.
func (p *plan) omits(f *field, v reflect.Value) bool {
	if !v.IsValid() {
		return true
	}
	// The decoder recognizes the map by the inherited field.
	if !f.omitEmpty || p.isInherited(f) || !looksEmpty(f.plan, v) {
		return false
	}
	if v.IsZero() {
		return true
	}
	private, _ := f.plan.privateContent(v)
	return private == nil && compare(f.plan, v, f.plan.zero()) == nil
}

func (p *plan) isInherited(f *field) bool {
	return p.inherits != nil && f != nil && f.index[0] == p.inherits.Index[0]
}

// looksEmpty is the library's test for omitempty, which some values with content also pass.
func looksEmpty(p *plan, v reflect.Value) bool {
	kind := v.Kind()
	switch {
	case kind == reflect.Pointer || kind == reflect.Interface || (nilable(p.typ) && v.IsNil()):
		return v.IsNil()
	case p.hasIsZero:
		return p.inherits != nil || v.Addr().Interface().(zeroer).IsZero()
	case kind == reflect.Array || kind == reflect.Map || kind == reflect.Slice || kind == reflect.String:
		return v.Len() == 0
	case kind == reflect.Struct:
		return !slices.ContainsFunc(p.fields, func(f *field) bool {
			value := f.of(v)
			return value.IsValid() && (!f.omitEmpty || !looksEmpty(f.plan, value))
		})
	}
	return v.IsZero()
}
