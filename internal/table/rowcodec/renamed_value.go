package rowcodec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// OptionalNames returns the sorted names of the fields, at any depth of T, that Marshal may omit.
// Like Class, it counts as a use of the codec.
func (c *Codec) OptionalNames() (names []string) {
	seen := map[*plan]bool{}
	var visit func(*plan)
	visit = func(p *plan) {
		if p == nil || seen[p] {
			return
		}
		seen[p] = true
		visit(p.elem)
		for _, f := range p.fields {
			if f.isOptional() {
				names = append(names, f.name)
			}
			visit(f.plan)
		}
	}
	visit(c.plan())
	slices.Sort(names)
	return slices.Compact(names)
}

// OptionalPaths returns the paths of the fields that a value may not show: the optional ones, and those of a struct
// that can be nil or omitted. Each begins with a dot, so that it differs from the OptionalNames. If there are any, the
// places that may hold any struct follow, each with openSuffix. The result is nil if T has more fields than Kinds
// describes.
func (c *Codec) OptionalPaths() (paths []string) {
	_, places := c.outline()
	if len(places) > maxKinds+1 {
		return nil
	}
	hidden := map[string]bool{}
	var open []string
	for _, at := range places {
		if at.plan.isOpen() {
			open = append(open, "."+at.Stored+openSuffix)
		}
		if at.plan.form != formStruct || at.isRepetition() {
			continue
		}
		mayBeNil := at.outer != nil && at.outer.plan.elem != nil && at.outer.plan.elem.form == formPointer
		for _, f := range at.plan.fields {
			path := joinPath(at.Stored, "."+f.name)
			isHidden := mayBeNil || hidden[at.Stored] || f.isOptional()
			hidden[path] = isHidden || f.plan.form == formPointer
			if isHidden {
				paths = append(paths, "."+path)
			}
		}
	}
	if len(paths) == 0 {
		return nil
	}
	return append(paths, open...)
}

const openSuffix = "?"

// isOpen reports whether a reader may decode a value of p's type as a struct whose fields p doesn't know.
func (p *plan) isOpen() bool {
	switch p.form {
	case formMap:
		return p.elem.indirect().form != formStruct
	case formCustom:
		return p.typ.Kind() == reflect.Slice && p.typ.Elem().Kind() == reflect.Uint8 // such as json.RawMessage
	}
	return p.form == formInterface
}

// isRepetition reports whether a place is within another of its type.
func (at *place) isRepetition() bool { return at.outline.describedAt[at.Go] != at.Go }

func (f *field) isOptional() bool { return f.omitEmpty || f.behindPointer }

// CheckRenamed is the check for a renamed or moved field where no catalog is at hand, as for a job. It fails if data
// has a value in a field that T neither has nor declares as removed, and its writer lacked a field of T, in any struct.
// optional has the writer's OptionalNames and OptionalPaths. Without them, an optional field of T counts as omitted.
// REQUIRES: Unmarshal has accepted data.
func (c *Codec) CheckRenamed(data []byte, optional []string) error {
	p := c.plan()
	if c.format == jsonFormat && (!json.Valid(data) || findUnknownJSON(p, bytes.TrimSpace(data)) == nil) {
		return nil
	}
	stored, err := p.tree(data, p.zero())
	if err != nil {
		return err
	}
	d := valueDiffer{
		differ: differ{removed: map[string]bool{}}, optional: optional,
		hasPaths: slices.ContainsFunc(optional, func(name string) bool { return strings.HasPrefix(name, ".") }),
		outer:    map[reflect.Type]string{}, added: map[string]*plan{},
	}
	d.compare(p, stored, nil, "")
	for _, u := range d.unknown {
		isListed := slices.ContainsFunc(d.Dropped, func(f Field) bool { return f.Path == u.Path })
		if !isListed && len(d.Dropped) < maxKinds && d.isLost(u.value) {
			d.Dropped = append(d.Dropped, u.Field)
		}
	}
	return d.Err()
}

// valueDiffer compares T with a stored value. Its paths have the writer's names.
type valueDiffer struct {
	differ
	optional []string
	// hasPaths is set if optional has the writer's OptionalPaths. Release 0.12 lists only names.
	hasPaths bool
	// outer has the paths of the structs around the current one.
	outer map[reflect.Type]string
	// added has the type of each of Added by its path, or nil if only a marshaling method knows that.
	added   map[string]*plan
	unknown []unknownValue
}

// unknownValue is the value of a field that T neither has nor declares as removed.
type unknownValue struct {
	Field
	value *node
}

// compare adds the differences at any depth of p. Only the marshaling methods of a type know its names, so within such
// a type, written is what they write for the stored value. Otherwise it is nil.
func (d *valueDiffer) compare(p *plan, stored, written *node, at string) {
	p = p.indirect()
	if stored.shape == shapeScalar {
		if p.form == formStruct && written == nil {
			d.compareHidden(p, at)
		}
		return
	}
	if p.form == formCustom && written == nil {
		written = p.rewritten(stored)
		if written == nil {
			return
		}
	}
	if written != nil && written.shape != stored.shape {
		return
	}
	if p.typ.Kind() == reflect.Struct && stored.shape == shapeMap {
		d.compareStruct(p.withInlined(stored), stored, written, at)
		return
	}
	var writtenKeys map[string]*node
	if written != nil && written.shape == shapeMap {
		writtenKeys = byKey(written)
	}
	for i, child := range stored.children {
		var own *node
		if written != nil {
			own = writtenKeys[child.name]
			if stored.shape == shapeList && i < len(written.children) {
				own = written.children[i]
			}
			if own == nil {
				continue
			}
		}
		if p.elem != nil {
			d.compare(p.elem, child, own, joinPath(at, "[]"))
		} else if p.form == formStruct && i < len(p.fields) {
			d.compare(p.fields[i].plan, child, own, joinPath(at, "."+p.fields[i].name))
		}
	}
}

func (d *valueDiffer) compareStruct(p *plan, stored, written *node, at string) {
	if first, repeats := d.outer[p.typ]; repeats {
		at = first // OptionalPaths has a recursive type once.
	} else {
		d.outer[p.typ] = at
		defer delete(d.outer, p.typ)
	}
	var own map[string]*node
	if written == nil {
		stored = p.nest(stored)
	} else {
		own = byKey(written)
	}
	dropped := slices.DeleteFunc(d.dropped(p, stored, at), func(n *node) bool {
		return own[n.name] != nil || (p.format == msgpackFormat && p.repeatsKnown(stored, n))
	})
	for _, n := range dropped {
		d.unknown = append(d.unknown, unknownValue{Field{joinPath(at, "."+n.name), p, at, n.name}, n})
	}
	if written == nil {
		for _, f := range p.missing(stored, true) {
			d.compareMissing(p, f, at, dropped)
		}
	} else {
		storedKeys := byKey(stored)
		for _, n := range written.children {
			// A field that has a value is not missing: the methods have read it under a former name.
			if storedKeys[n.name] == nil && !p.format.holdsValue(n, nil) {
				d.add(Field{joinPath(at, "."+n.name), p, at, n.name}, nil)
			}
		}
	}
	for _, child := range stored.children {
		if f := p.lookup(child.name); f != nil && (written == nil || own[child.name] != nil) {
			d.compare(f.plan, child, own[child.name], joinPath(at, "."+child.name))
		}
	}
}

// compareMissing adds a field that a stored struct lacks, unless its writer may have omitted it.
func (d *valueDiffer) compareMissing(p *plan, f *field, at string, dropped []*node) {
	isOwnName := func(name string) bool { return p.lookup(name) == f }
	isListed := func(n *node) bool { return slices.Contains(d.optional, n.name) }
	switch {
	case f.isOptional() && d.hasPaths && !d.isOpen(at):
		d.compareListed(p, f, at)
	case f.isOptional() && !slices.ContainsFunc(dropped, isListed):
		// The names may not cover this struct, as inside an interface.
	case f.isOptional() && slices.ContainsFunc(d.optional, isOwnName):
	default:
		d.add(Field{joinPath(at, "."+f.name), p, at, f.goName}, f.plan)
	}
}

// isOpen reports whether the writer's paths say nothing about a struct, because its type has none there.
func (d *valueDiffer) isOpen(at string) bool {
	return slices.ContainsFunc(d.optional, func(path string) bool {
		place, ok := strings.CutSuffix(path, openSuffix)
		return ok && (place == "."+at || isIn("."+at, place))
	})
}

// compareHidden compares a struct that is nil or omitted with the writer's paths.
func (d *valueDiffer) compareHidden(p *plan, at string) {
	// The writer lists no field of a struct within itself.
	isInside := func(path string) bool { return strings.HasPrefix(path, "."+at+".") }
	if slices.ContainsFunc(d.optional, isInside) {
		for _, f := range p.fields {
			d.compareListed(p, f, at)
		}
	}
}

// compareListed adds a field that the value doesn't show, unless the writer's paths have it.
func (d *valueDiffer) compareListed(p *plan, f *field, at string) {
	prefix := strings.TrimSuffix("."+at, ".") + "."
	for _, path := range d.optional {
		if name, ok := strings.CutPrefix(path, prefix); ok && p.lookup(name) == f {
			if inner := f.plan.indirect(); inner.form == formStruct {
				d.compareHidden(inner, path[1:])
			}
			return
		}
	}
	d.add(Field{joinPath(at, "."+f.name), p, at, f.goName}, f.plan)
}

func (d *valueDiffer) add(f Field, typ *plan) {
	if _, ok := d.added[f.Path]; !ok {
		d.added[f.Path] = typ
		d.Added = append(d.Added, f)
	}
}

// isLost reports whether one of the added fields would differ from zero if it had a stored value.
func (d *valueDiffer) isLost(stored *node) bool {
	for _, f := range d.Added {
		if f.in.format.holdsValue(stored, nil) {
			return true
		}
		if p := d.added[f.Path]; p != nil && !p.readsAsZero(stored) {
			return true
		}
	}
	return false
}

// readsAsZero reports whether a field of this type loses nothing by missing a stored value that is empty.
func (p *plan) readsAsZero(stored *node) bool {
	// A pointer to zero differs from nil, and so does a map whose values are zero.
	value := p.zero()
	_, err := p.decode(p.format.write(stored), value)
	isCollection := p.form == formList || p.form == formMap || p.form == formBytes
	return err != nil || value.IsZero() || (isCollection && value.Len() == 0) || p.form == formTime
}

// rewritten returns what the marshaling methods of a struct, or of a container of structs, write for a stored value.
// It returns nil for any other type, or if they fail.
func (p *plan) rewritten(stored *node) *node {
	if !p.isCustomStruct() && !p.isCustomContainer() {
		return nil
	}
	value := p.zero()
	if _, err := p.decode(p.format.write(stored), value); err != nil {
		return nil // It is a former encoding, which only the decoder of the whole value reads.
	}
	data := encodingOf(p, value)
	if data == nil {
		return nil
	}
	return p.format.parse(data)
}
