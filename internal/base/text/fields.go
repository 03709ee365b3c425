package text

import (
	"fmt"
	"reflect"
	"strings"
)

// ChangedFields returns the paths of the exported fields in which a and b differ, such as "groups[1].name".
// A field is named by its JSON tag, if it has one. Lists of structs are compared element by element if
// they have the same length. Functions and interfaces differ only if exactly one of them is nil. T
// must not be a recursive type.
func ChangedFields[T any](a, b T) []string {
	return changed(reflect.ValueOf(a), reflect.ValueOf(b), "")
}

func changed(a, b reflect.Value, path string) (paths []string) {
	same := true
	switch a.Kind() {
	case reflect.Struct:
		for i := range a.NumField() {
			if f := a.Type().Field(i); f.IsExported() {
				paths = append(paths, changed(a.Field(i), b.Field(i), pathOf(path, f))...)
			}
		}
	case reflect.Pointer:
		if !a.IsNil() && !b.IsNil() {
			return changed(a.Elem(), b.Elem(), path)
		}
		fallthrough
	case reflect.Func, reflect.Interface:
		same = a.IsNil() == b.IsNil()
	case reflect.Slice:
		if a.Len() != b.Len() || a.Type().Elem().Kind() != reflect.Struct {
			same = a.Len()+b.Len() == 0 || reflect.DeepEqual(a.Interface(), b.Interface())
			break
		}
		for i := range a.Len() {
			paths = append(paths, changed(a.Index(i), b.Index(i), fmt.Sprintf("%s[%d]", path, i))...)
		}
	default:
		same = reflect.DeepEqual(a.Interface(), b.Interface())
	}
	if !same {
		return []string{path}
	}
	return paths
}

func pathOf(parent string, f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	switch {
	case name == "" && f.Anonymous:
		return parent
	case name == "":
		name = f.Name
	}
	return strings.TrimPrefix(parent+"."+name, ".")
}
