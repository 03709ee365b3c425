package rowcodec

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// A field that was renamed or moved looks like one that was dropped and another that was added. So a type that does
// both, in any of its structs, has to declare the removal with a field such as:
//
//	_ struct{} `table:"removed=Owner"`
//
// The name can be a path, such as "Items[].Price", because a struct of another module can't be given a field.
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

// Field is a field that only one of two types has.
type Field struct {
	// Path is as in FieldKind.Stored.
	Path string
	// in is the struct of T that has or lacks it, and at is the path of that.
	in *plan
	at string
	// name is its Go name if T has it, and otherwise its stored name.
	name string
}

// Difference compares T with an earlier type. It has a struct that only one of them has, but not the fields of that.
type Difference struct {
	// Added has the fields that only T has. Dropped has those that T neither reads nor declares as removed.
	Added, Dropped []Field
}

// Err returns an error with the remedies if a dropped field may have become an added one.
func (d Difference) Err() error {
	if len(d.Added) == 0 || len(d.Dropped) == 0 {
		return nil
	}
	var paths []string
	for _, f := range d.Dropped {
		paths = append(paths, strconv.Quote(f.Path))
	}
	added, remedy := d.remedy()
	return fmt.Errorf("the type lacks the stored field %s and has the new field %s in %s; %s; "+
		"to declare a removal, add %s", strings.Join(paths, ", "), added.name, added.place(), remedy, d.declarations())
}

// remedy returns the added field that is most likely a dropped one, and how to keep its value.
func (d Difference) remedy() (added Field, _ string) {
	const move = "if you moved it, keep the old field too, and copy its value"
	for _, f := range d.Dropped {
		if i := slices.IndexFunc(d.Added, func(a Field) bool { return a.name == f.name && a.at != f.at }); i >= 0 {
			return d.Added[i], move
		}
	}
	for _, f := range d.Dropped {
		if i := slices.IndexFunc(d.Added, func(a Field) bool { return a.at == f.at }); i >= 0 {
			added = d.Added[i]
			return added, fmt.Sprintf("if you renamed %s, tag %s with `%s:%[1]q`", f.name, added.name, f.in.format)
		}
	}
	return d.Added[0], move
}

// declarations returns the fields that declare all of Dropped as removed, each with the struct that needs it.
func (d Difference) declarations() string {
	var places []string
	options := map[string][]string{}
	for _, f := range d.Dropped {
		place := f.place()
		if options[place] == nil {
			places = append(places, place)
		}
		if !slices.Contains(options[place], removedOption+f.name) {
			options[place] = append(options[place], removedOption+f.name)
		}
	}
	for i, place := range places {
		places[i] = fmt.Sprintf("_ struct{} `table:%q` to %s", strings.Join(options[place], ","), place)
	}
	return strings.Join(places, ", and ")
}

// place names the struct of a field for a message.
func (f Field) place() string {
	switch {
	case f.in.typ.Name() != "":
		return f.in.typ.String()
	case f.at == "":
		return "the outermost struct"
	}
	return "the struct at " + f.at
}

// differ collects a Difference.
type differ struct {
	Difference
	// removed has the paths that the structs visited so far declare as removed.
	removed map[string]bool
}

// dropped returns the fields of a stored struct that p, which is at a path, neither reads nor declares as removed.
// Call it for a struct before those in it.
func (d *differ) dropped(p *plan, stored *node, at string) []*node {
	for _, name := range removedNames(p.typ) {
		d.removed[joinPath(at, "."+name)] = true
	}
	return slices.DeleteFunc(slices.Clone(stored.children), func(n *node) bool {
		isPrivate := p.privateKey != "" && n.name == p.privateKey
		return isPrivate || p.inlines(n.name, true, nil) || d.removed[joinPath(at, "."+n.name)]
	})
}

// missing returns the fields of p that a stored struct lacks. A struct that may be stored inlined is missing if one of
// its fields is, unless that is optional and the stored struct is a value.
func (p *plan) missing(stored *node, isValue bool) []*field {
	present := byField(p, stored)
	return slices.DeleteFunc(slices.Clone(p.fields), func(f *field) bool {
		if present[f] != nil || (!f.inlinable && !f.hasEmbedOption) {
			return present[f] != nil
		}
		inner := f.plan.indirect()
		inlined := byField(inner, stored)
		return !slices.ContainsFunc(inner.fields, func(g *field) bool {
			return inlined[g] == nil && !(isValue && g.isOptional())
		})
	})
}

// Compare compares T with an earlier type, of which it gets the sorted paths.
func (c *Codec) Compare(earlier []string) Difference {
	d := pathDiffer{differ{removed: map[string]bool{}}, structsOf(earlier), map[string]bool{}}
	d.compare(c.plan(), "", "")
	// A struct with an alias can be recorded under both names, with a field under only one of them.
	d.Added = slices.DeleteFunc(d.Added, func(f Field) bool { return d.found[f.Path] })
	return d.Difference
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

// pathDiffer compares T with recorded paths.
type pathDiffer struct {
	differ
	structs recordedStructs
	// found has the paths of T that are recorded.
	found map[string]bool
}

// compare adds the differences at any depth of p, whose path was from and is to. Those differ below an alias.
func (d *pathDiffer) compare(p *plan, from, to string) {
	stored, recorded := d.structs[from]
	if !recorded {
		return
	}
	d.found[to] = true
	p = p.indirect()
	if p.key != nil {
		d.compare(p.key, joinPath(from, "[key]"), joinPath(to, "[key]"))
	}
	if p.elem != nil {
		d.compare(p.elem, joinPath(from, "[]"), joinPath(to, "[]"))
	}
	// An earlier release may have admitted this very type without recording the parts of one with marshaling methods.
	if p.typ.Kind() != reflect.Struct || (stored == nil && p.form != formStruct) {
		return
	}
	stored = cmp.Or(stored, new(node))
	p = p.withInlined(new(node)) // Some rows may have an embedded struct inlined, although others don't.
	for _, n := range d.dropped(p, stored, to) {
		d.Dropped = append(d.Dropped, Field{joinPath(from, "."+n.name), p, to, n.name})
	}
	for _, f := range p.missing(stored, false) {
		d.Added = append(d.Added, Field{joinPath(to, "."+f.name), p, to, f.goName})
	}
	for _, child := range stored.children {
		if f := p.lookup(child.name); f != nil {
			d.compare(f.plan, joinPath(from, "."+child.name), joinPath(to, "."+f.name))
		}
	}
}
