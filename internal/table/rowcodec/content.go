package rowcodec

import (
	"math/big"
	"reflect"
	"time"
)

var bigFloatType = reflect.TypeFor[big.Float]()

// visited has the pointers, maps and slices that a walk has followed, so that it ends at a cycle.
type visited map[[2]reflect.Value]bool

// enter reports whether the pair is new.
func (seen visited) enter(a, b reflect.Value) bool {
	if kind := a.Kind(); kind == reflect.Pointer || kind == reflect.Map {
		// The same reference must have the same key, wherever it is held.
		a = reflect.ValueOf(a.Interface())
		b = reflect.ValueOf(b.Interface())
	}
	found := seen[[2]reflect.Value{a, b}]
	seen[[2]reflect.Value{a, b}] = true
	return !found
}

// sameContent is reflect.DeepEqual for addressable values, but ignores how a number, a time or an empty container
// is represented. An Equal or Cmp method can see such a difference, although nothing is lost.
func sameContent(written, read reflect.Value, seen visited) bool {
	switch kind := written.Kind(); {
	case written.Type() != read.Type():
		return false
	case !seen.enter(written, read):
		return true
	case isTime(written.Type()):
		return sameTime(*timeIn(written), *timeIn(read))
	case kind == reflect.Struct && written.CanConvert(bigFloatType):
		return sameFloat((*big.Float)(written.Addr().UnsafePointer()), (*big.Float)(read.Addr().UnsafePointer()))
	case kind == reflect.Struct:
		for i := range written.NumField() {
			if !sameContent(settable(written.Field(i)), settable(read.Field(i)), seen) {
				return false
			}
		}
		return true
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range min(written.Len(), read.Len()) {
			if !sameContent(written.Index(i), read.Index(i), seen) {
				return false
			}
		}
		return written.Len() == read.Len()
	case kind == reflect.Map:
		for key, elem := range written.Seq2() {
			found := read.MapIndex(key)
			if !found.IsValid() || !sameContent(copyOf(elem), copyOf(found), seen) {
				return false
			}
		}
		return written.Len() == read.Len()
	case kind == reflect.Pointer, kind == reflect.Interface, kind == reflect.Func:
		if kind == reflect.Func || written.IsNil() || read.IsNil() {
			return written.IsNil() && read.IsNil()
		}
		return sameContent(copyOf(written.Elem()), copyOf(read.Elem()), seen)
	}
	return written.Equal(read) || (isNaN(written) && isNaN(read))
}

// sameTime ignores the monotonic reading. A zone that the program has chosen is content.
func sameTime(written, read time.Time) bool {
	if written.Location() == time.Local {
		return written.Equal(read)
	}
	return written.Format(time.RFC3339Nano) == read.Format(time.RFC3339Nano) && written.Equal(read) &&
		written.Location().String() == read.Location().String()
}

// sameFloat ignores the precision, because a big.Float is stored as decimal digits and always parsed into 64 bits.
func sameFloat(written, read *big.Float) bool {
	return written.Text('g', -1) == read.Text('g', -1) ||
		new(big.Float).SetPrec(written.Prec()).Set(read).Cmp(written) == 0
}
