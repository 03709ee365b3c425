package rowcodec

import (
	"maps"
	"reflect"
	"slices"
)

// MessagePack stores an embedded struct under its own name if it has marshaling methods, and otherwise inlines
// its fields. This file reads the rows from before such a struct had methods.

// withInlined returns the plan for reading stored, a map. For each embedded struct that is not there under its
// own name, that plan also has the names of the struct's fields.
func (p *plan) withInlined(stored *node) *plan {
	result := p
	for _, embedded := range p.fields {
		isEmbedded := func(n *node) bool { return p.byName[n.name] == embedded }
		if !embedded.inlinable || slices.ContainsFunc(stored.children, isEmbedded) {
			continue
		}
		if result == p {
			result = new(*p)
			result.byName = maps.Clone(p.byName)
		}
		for name, f := range embedded.plan.indirect().withInlined(stored).byName {
			if result.byName[name] != nil {
				result.lossy = true // The field is shadowed, so the name may be stored twice.
				continue
			}
			moved := *f
			moved.moveInto(embedded)
			result.byName[name] = &moved
		}
	}
	return result
}

func (p *plan) wrapsInlinable() bool { return p.wraps && p.hasInlinable }

// promoted decodes a struct from what its promoted methods wrote, or from a map that is older than they are.
// Such a map has a field that the methods don't write.
func (d *decoder) promoted(p *plan, v reflect.Value) error {
	start := d.rest
	refusal := d.custom(p, v)
	if !p.hasInlinable {
		return refusal
	}
	stored, _ := parseMsgpack(start)
	if stored.shape != shapeMap {
		return refusal
	}
	plain := p.withInlined(stored).withoutMethods()
	plain.hasInlinable = false // It has their names already.
	if refusal == nil {
		// What the methods have read stands, because they may have converted it.
		plain.byName, _ = plain.unwrittenFields(stored, v)
		maps.DeleteFunc(plain.byName, func(_ string, f *field) bool { return f.of(v).IsValid() && !f.of(v).IsZero() })
		if len(plain.byName) == 0 {
			return nil
		}
		d.rest = start
		return d.plain(plain, v)
	}
	d.rest = start
	v.SetZero()
	if d.plain(plain, v) != nil {
		return refusal
	}
	if unwritten, ok := plain.unwrittenFields(stored, v); !ok || len(unwritten) == 0 {
		return refusal // It may come from a validation, or from a wrong decryption key.
	}
	return nil
}

// unwrittenFields returns the fields in stored that the promoted methods don't write for v.
// If the methods fail, ok is false and those are all of them.
func (p *plan) unwrittenFields(stored *node, v reflect.Value) (fields map[string]*field, ok bool) {
	fields = map[string]*field{}
	for f, child := range byField(p, stored) {
		fields[child.name] = f
	}
	byMethods := *p
	byMethods.form = formCustom
	data := encodingOf(&byMethods, v)
	if data == nil {
		return fields, false
	}
	for _, child := range msgpackFormat.parse(data).children {
		delete(fields, child.name)
	}
	return fields, true
}
