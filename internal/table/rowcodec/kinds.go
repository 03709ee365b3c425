package rowcodec

import (
	"errors"
	"slices"
	"strings"
)

// maxKinds limits the fields that Kinds describes, because every write of a table reads their record.
const maxKinds = 256

// FieldKind describes a field, or the elements of a list or map, at any depth.
type FieldKind struct {
	// Stored is its path by stored names, such as "items[].price", and Go that by Go names.
	Stored, Go string
	// Kind is "bool", "number", "string", "blob", "time", "list", "map" or "other".
	Kind string
}

// Kinds describes the first 256 fields of T, the outer ones first. Like Class, it counts as a use of the codec.
func (c *Codec) Kinds() (kinds []FieldKind) {
	type place struct {
		FieldKind
		plan *plan
		// outer are the types that contain it. A recursive type is described once.
		outer []*plan
	}
	for queue := []place{{plan: c.plan().indirect()}}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		add := func(stored, goName string, p *plan) {
			if len(kinds) == maxKinds {
				return
			}
			p = p.indirect()
			kind := FieldKind{joinPath(at.Stored, stored), joinPath(at.Go, goName), p.kind()}
			kinds = append(kinds, kind)
			queue = append(queue, place{kind, p, slices.Concat(at.outer, []*plan{at.plan})})
		}
		switch {
		case slices.Contains(at.outer, at.plan):
		case at.plan.form == formList, at.plan.form == formMap:
			add("[]", "[]", at.plan.elem)
		case at.plan.form == formStruct:
			for _, f := range at.plan.fields {
				add("."+f.name, "."+f.goName, f.plan)
			}
		}
	}
	return kinds
}

func joinPath(outer, step string) string {
	return strings.ToValidUTF8(strings.TrimPrefix(outer+step, "."), "?")
}

func (p *plan) kind() string {
	switch p.form {
	case formBool:
		return "bool"
	case formInt, formUint, formFloat:
		return "number"
	case formString:
		return "string"
	case formBytes:
		return "blob" // In JSON it can't read a string that is not base64.
	case formTime:
		return "time"
	case formList:
		return "list"
	case formMap, formStruct:
		return "map"
	}
	return "other"
}

// Caused reports whether err is an error of Unmarshal at exactly this field.
func (k FieldKind) Caused(err error) bool {
	failed, ok := errors.AsType[*fieldError](err)
	return ok && strings.TrimPrefix(failed.shape, ".") == k.Go
}
