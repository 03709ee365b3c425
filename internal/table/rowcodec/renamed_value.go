package rowcodec

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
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

func (f *field) isOptional() bool { return f.omitEmpty || f.behindPointer }

// CheckRenamed is the check for a renamed field where no catalog is at hand, as for a job. It fails if a struct in data
// has a value in a field that T neither has nor declares as removed, and its writer lacked a field of T.
// optional has the writer's OptionalNames. Without them, an optional field of T counts as omitted.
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
	return p.checkRenamed(stored, optional)
}

// checkRenamed is the check of CheckRenamed, at any depth.
func (p *plan) checkRenamed(stored *node, optional []string) error {
	p = p.indirect()
	switch {
	case stored.shape == shapeScalar:
		return nil
	case p.form == formCustom:
		return p.checkRenamedCustom(stored)
	case p.form == formStruct && stored.shape == shapeMap:
		return p.withInlined(stored).checkRenamedStruct(p.nest(stored), optional)
	}
	for i, child := range stored.children {
		part := p.elem
		if p.form == formStruct && i < len(p.fields) {
			part = p.fields[i].plan
		}
		if part == nil {
			return nil
		}
		if err := part.checkRenamed(child, optional); err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) checkRenamedStruct(stored *node, optional []string) error {
	for _, child := range stored.children {
		if f := p.lookup(child.name); f != nil {
			if err := f.plan.checkRenamed(child, optional); err != nil {
				return err
			}
		}
	}
	for _, dropped := range p.dropped(stored) {
		if p.format == msgpackFormat && p.repeatsKnown(stored, dropped) {
			continue
		}
		for _, f := range p.missing(stored) {
			if !p.mayHaveOmitted(f, dropped, optional) && !f.plan.readsAsZero(dropped) {
				return errors.New(Rename{in: p, fromName: dropped.name, toField: f.goName}.String())
			}
		}
	}
	return nil
}

// mayHaveOmitted reports whether the writer of the field dropped may also have f, although it has not written that.
func (p *plan) mayHaveOmitted(f *field, dropped *node, optional []string) bool {
	switch {
	case !f.isOptional():
		return false
	case !slices.Contains(optional, dropped.name):
		return true // The names may not cover this struct, as inside an interface.
	}
	return slices.ContainsFunc(optional, func(name string) bool { return p.lookup(name) == f })
}

// readsAsZero reports whether a stored value is empty, so that a field of this type loses nothing by missing it.
func (p *plan) readsAsZero(stored *node) bool {
	if p.format.holdsValue(stored, nil) {
		return false
	}
	// A pointer to zero differs from nil, and so does a map whose values are zero.
	value := p.zero()
	_, err := p.decode(p.format.write(stored), value)
	isCollection := p.form == formList || p.form == formMap || p.form == formBytes
	return err != nil || value.IsZero() || (isCollection && value.Len() == 0) || p.form == formTime
}

// checkRenamedCustom compares a stored struct with what its methods write for it, because only they know its names.
func (p *plan) checkRenamedCustom(stored *node) error {
	if !p.isCustomStruct() || stored.shape != shapeMap {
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
	written := p.format.parse(data)
	storedKeys := byKey(stored)
	// A field that has a value is not missing: the methods have read it under a former name.
	missing := slices.IndexFunc(written.children, func(n *node) bool {
		return written.shape == shapeMap && storedKeys[n.name] == nil && !p.format.holdsValue(n, nil)
	})
	if missing < 0 {
		return nil
	}
	writtenKeys := byKey(written)
	for _, dropped := range p.withInlined(stored).dropped(stored) {
		if writtenKeys[dropped.name] == nil && p.format.holdsValue(dropped, nil) {
			return errors.New(Rename{in: p, fromName: dropped.name, toField: written.children[missing].name}.String())
		}
	}
	return nil
}
