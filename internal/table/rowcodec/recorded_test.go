package rowcodec

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATypeLacksOnlyTheFieldsOfAnother(t *testing.T) {
	recordOf := func(typ reflect.Type) Recorded {
		r := Recorded{}
		for _, f := range Msgpack(typ).Kinds() {
			r[f.Stored] = append(r[f.Stored], f.Kind)
		}
		return r
	}
	lacks := func(own, other reflect.Type) bool {
		r := recordOf(own)
		for path, kinds := range recordOf(other) {
			if r.Lacks(path, kinds) {
				return true
			}
		}
		return false
	}
	wide := func(n int) reflect.Type {
		fields := make([]reflect.StructField, n)
		for i := range fields {
			fields[i] = reflect.StructField{Name: fmt.Sprint("F", i), Type: reflect.TypeFor[int]()}
		}
		return reflect.StructOf(fields)
	}
	require.True(t, lacks(wide(1), wide(2)))
	require.False(t, lacks(wide(2), wide(1)))
	require.True(t, lacks(reflect.SliceOf(wide(1)), reflect.SliceOf(wide(2))))
	require.True(t, lacks(wide(maxKinds+10), wide(maxKinds+11)), "a field that only the digest covers")
	require.False(t, lacks(wide(maxKinds+10), wide(maxKinds+10)))
	require.False(t, lacks(reflect.TypeFor[struct{ A string }](), reflect.TypeFor[struct{ A []int }]()), "another type")
}
