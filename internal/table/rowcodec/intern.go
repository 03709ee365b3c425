package rowcodec

import (
	"reflect"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

// The library numbers the strings of fields tagged intern, and writes a repeated string as its number.
const (
	referenceExtension = 0x80
	minInternedBytes   = 3
)

func isReference(t *msgpackscan.Token) bool {
	return t.Kind == msgpackscan.Extension && t.Bytes[0] == referenceExtension
}

func (d *decoder) internedField(f *field, v reflect.Value) (err error) {
	defer catchPanic(&err)
	var t msgpackscan.Token
	if _, err := t.Read(d.rest); err != nil || (!isText(&t) && !isReference(&t)) {
		return d.value(f.plan, v)
	}
	d.lib.UseInternedStrings(true)
	text, err := d.borrow().DecodeString()
	d.resume()
	d.lib.UseInternedStrings(false)
	if isText(&t) && len(text) >= minInternedBytes && !d.skippedText {
		d.interned = append(d.interned, text)
	}
	v.Set(reflect.ValueOf(text).Convert(v.Type()))
	return err
}

// expandReferences replaces references in valid data by their strings, so that fields can be moved.
// It reports whether the dictionary had them all.
func expandReferences(data []byte, dictionary []string) (expanded []byte, complete bool) {
	expanded = make([]byte, 0, len(data))
	complete = true
	for len(data) > 0 {
		var t msgpackscan.Token
		rest, err := t.Read(data)
		raw := data[:len(data)-len(rest)]
		if err == nil && isReference(&t) {
			var index uint64
			for _, b := range t.Bytes[1:] {
				index = index<<8 | uint64(b)
			}
			if index < uint64(len(dictionary)) && len(expanded) < maxExpandedBytes {
				raw, _ = msgpack.Marshal(dictionary[index])
			} else {
				complete = false
			}
		}
		expanded = append(expanded, raw...)
		data = rest
	}
	return expanded, complete
}

// maxExpandedBytes limits the memory that many references to a long string can claim.
const maxExpandedBytes = 64 << 20
