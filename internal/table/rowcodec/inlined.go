package rowcodec

import (
	"encoding/json"
	"reflect"
	"slices"
)

// Go 1.26 stores a field with the JSON option "embed" under its name, and Go 1.27 inlines it. Both shapes are read.

// nest returns the object n with the inlined keys moved into their fields. It doesn't modify n.
func (p *plan) nest(n *node) *node {
	for _, f := range p.embeds {
		own := byField(p, n)[f]
		if own != nil && string(own.raw) == jsonFormat.null() {
			continue
		}
		key, _ := json.Marshal(f.name) // A string can always be encoded.
		isNested := own != nil && own.shape == shapeMap
		inner := &node{shape: shapeMap, key: key, name: f.name, inlined: !isNested}
		outer := &node{shape: shapeMap, children: []*node{inner}}
		for _, child := range n.children {
			switch owner := p.lookup(child.name); {
			case owner == f && isNested:
			case owner == nil && f.plan.inlines(child.name, own == nil, nil),
				owner == f && f.plan.inlines(child.name, false, nil):
				inner.children = append(inner.children, child)
			default:
				outer.children = append(outer.children, child)
			}
		}
		if len(inner.children) == 0 {
			continue
		}
		if isNested {
			// A program that lacks some of the inlined fields keeps them beside the nested ones.
			inner.children = append(inner.children, own.children...)
		}
		n = outer
	}
	return n
}

// inlines reports whether a key belongs to p, which is inlined in the outer types.
// If withMaps is set, every key belongs to a map.
func (p *plan) inlines(name string, withMaps bool, outer []*plan) bool {
	p = p.indirect()
	switch {
	case p.typ == rawJSONType, p.key != nil && p.key.form == formString:
		return withMaps
	case slices.Contains(outer, p):
		return false
	}
	return p.lookup(name) != nil ||
		slices.ContainsFunc(p.embeds, func(f *field) bool { return f.plan.inlines(name, withMaps, append(outer, p)) })
}

// addEmbed puts structs first, because a map gets only the keys that they leave.
func (l *layout) addEmbed(f *field) {
	if indirect(f.plan.typ).Kind() == reflect.Struct {
		l.embeds = slices.Insert(l.embeds, 0, f)
	} else {
		l.embeds = append(l.embeds, f)
	}
}

// mergeNested is mergeStruct for objects of either shape. An inlined key must not count as unknown, because its old
// value would come back.
func (m *merger) mergeNested(p *plan, stored, known, updated *node) (kept bool) {
	stored = p.nest(stored)
	merged := p.nest(updated)
	kept = m.mergeStruct(p, stored, p.nest(known), merged)
	storedFields := byField(p, stored)
	var children []*node
	for _, child := range merged.children {
		// A field that was stored nested stays so, because its unknown keys could collide with the outer ones.
		if old := storedFields[p.lookup(child.name)]; child.inlined && (old == nil || old.inlined) {
			children = append(children, child.children...)
		} else {
			children = append(children, child)
		}
	}
	updated.children = children
	return kept
}
