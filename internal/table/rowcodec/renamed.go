package rowcodec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A renamed field looks like one that was dropped and another that was added. So a struct that does both has to declare
// the removal, with a field such as:
//
//	_ struct{} `table:"removed=Owner"`
const removedOption = "removed="

// removedNames returns the stored names that a struct, or one that it embeds, declares as removed.
func removedNames(t reflect.Type, outer ...reflect.Type) (names []string) {
	if t.Kind() != reflect.Struct || slices.Contains(outer, t) {
		return nil
	}
	for sf := range t.Fields() {
		for option := range strings.SplitSeq(sf.Tag.Get("table"), ",") {
			if name, ok := strings.CutPrefix(option, removedOption); ok {
				names = append(names, name)
			}
		}
		if sf.Anonymous {
			names = append(names, removedNames(indirect(sf.Type), append(outer, t)...)...)
		}
	}
	return names
}

// Struct describes an occurrence of a struct in T.
type Struct struct {
	// Stored is its path, as in FieldKind.
	Stored string
	Type   reflect.Type
	// Order has the names of its fields if they are stored by position.
	Order []string
	// Removed has the paths of the fields that it declares as removed.
	Removed []string
}

// Structs describes the structs that Kinds covers.
func (c *Codec) Structs() (structs []Struct) {
	_, places := c.outline()
	for _, at := range places[:min(len(places), maxKinds+1)] {
		if at.plan.typ.Kind() != reflect.Struct {
			continue
		}
		s := Struct{Stored: at.Stored, Type: at.plan.typ}
		for _, name := range removedNames(s.Type) {
			s.Removed = append(s.Removed, joinPath(at.Stored, "."+name))
		}
		if at.plan.form == formStruct && at.plan.asArray {
			for _, f := range at.plan.fields {
				s.Order = append(s.Order, f.name)
			}
		}
		structs = append(structs, s)
	}
	return structs
}

// Rename is a pair of fields of one struct: it has dropped the first without declaring that, and added the second.
type Rename struct {
	// From and To are their paths, as in FieldKind.Stored.
	From, To string

	in                *plan
	fromName, toField string
}

// String describes the problem and both remedies.
func (r Rename) String() string {
	return fmt.Sprintf("%v lacks the stored field %q and has the new field %s; if you renamed it, tag %[3]s with "+
		"`%[4]s:%[2]q`; if you removed it, add the field _ struct{} `table:%[5]q`",
		r.in.typ, r.fromName, r.toField, r.in.format, removedOption+r.fromName)
}

// Renames compares T with an earlier type, of which it gets the sorted paths.
func (c *Codec) Renames(earlier []string) []Rename {
	return structsOf(earlier).renames(c.plan(), "", "")
}

// recordedStructs has the structs of a type by their paths, each as a map without values. Other paths have nil.
type recordedStructs map[string]*node

func structsOf(paths []string) recordedStructs {
	structs := recordedStructs{"": nil}
	for _, path := range paths {
		if path == restPath || strings.HasSuffix(path, "()") {
			continue
		}
		structs[path] = nil
		// A name can contain the separators, so the outer path is the longest one that is recorded.
		outer := path
		for {
			outer = outer[:max(0, strings.LastIndexAny(outer, ".["))]
			if _, ok := structs[outer]; ok {
				break
			}
		}
		step := path[len(outer):]
		if step == "[]" || step == "[key]" {
			continue
		}
		if structs[outer] == nil {
			structs[outer] = &node{shape: shapeMap}
		}
		if outer != "" {
			step = strings.TrimPrefix(step, ".")
		}
		structs[outer].children = append(structs[outer].children, &node{name: step})
	}
	return structs
}

// renames returns those at any depth of p, whose path was from and is to. They differ below a field with an alias.
func (s recordedStructs) renames(p *plan, from, to string) (found []Rename) {
	stored, recorded := s[from]
	if !recorded {
		return nil
	}
	p = p.indirect()
	if p.key != nil {
		found = s.renames(p.key, joinPath(from, "[key]"), joinPath(to, "[key]"))
	}
	if p.elem != nil {
		found = append(found, s.renames(p.elem, joinPath(from, "[]"), joinPath(to, "[]"))...)
	}
	if stored == nil || p.typ.Kind() != reflect.Struct {
		return found
	}
	p = p.withInlined(stored)
	for _, child := range stored.children {
		if f := p.lookup(child.name); f != nil {
			found = append(found, s.renames(f.plan, joinPath(from, "."+child.name), joinPath(to, "."+f.name))...)
		}
	}
	for _, dropped := range p.dropped(stored) {
		for _, f := range p.missing(stored) {
			if p.storesName(f) {
				found = append(found, Rename{
					From: joinPath(from, "."+dropped.name), To: joinPath(to, "."+f.name),
					in: p, fromName: dropped.name, toField: f.goName,
				})
			}
		}
	}
	return found
}

// dropped returns the fields of a stored struct that p neither reads nor declares as removed.
func (p *plan) dropped(stored *node) []*node {
	unknown := slices.DeleteFunc(slices.Clone(stored.children), func(n *node) bool {
		return p.inlines(n.name, true, nil) || (p.privateKey != "" && n.name == p.privateKey)
	})
	if len(unknown) == 0 {
		return nil
	}
	removed := removedNames(p.typ)
	return slices.DeleteFunc(unknown, func(n *node) bool { return slices.Contains(removed, n.name) })
}

// missing returns the fields of p that a stored struct lacks, except those that may be stored inlined.
func (p *plan) missing(stored *node) []*field {
	present := byField(p, stored)
	return slices.DeleteFunc(slices.Clone(p.fields), func(f *field) bool {
		return present[f] != nil || f.inlinable || f.hasEmbedOption
	})
}

// storesName reports whether the name of a field is a part of the struct's encoding.
func (p *plan) storesName(f *field) (stores bool) {
	if p.form != formCustom {
		return !p.asArray
	}
	// Marshaling methods may use names of their own, or none. If they fail on the zero value, assume the worst.
	defer func() { stores = recover() != nil || stores }()
	data := encodingOf(p, p.zero())
	if data == nil {
		return true
	}
	written := p.format.parse(data)
	return written.shape == shapeMap && (f.omitEmpty || byKey(written)[f.name] != nil)
}
