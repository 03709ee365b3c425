package rowcodec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

var errInterned = errors.New("the row has fields that this program lacks, with interned strings that it can't " +
	"resolve; declare those fields, or rewrite the row without the intern option")

// KeepUnknown returns updated, a result of Marshal, plus the fields of stored that T lacks. The result decodes as
// updated does. It is updated itself if there are no such fields, or if stored is malformed. KeepUnknown fails if it
// can't keep a field.
func (c *Codec) KeepUnknown(stored, updated []byte, recorded Recorded) ([]byte, error) {
	p := c.plan()
	m := merger{recorded: recorded, lacking: c.survey().lackingTypes(recorded)}
	if c.format == jsonFormat {
		if !json.Valid(stored) || (!c.survey().mayLack(recorded) && findUnknownJSON(p, bytes.TrimSpace(stored)) == nil) {
			return updated, nil
		}
	}
	storedTree, knownTree := p.storedTrees(stored)
	if storedTree == nil {
		return updated, nil
	}
	result, err := p.tree(updated, p.zero())
	if err != nil {
		return nil, err
	}
	kept := m.merge(p, storedTree, knownTree, result)
	if m.err != nil {
		return nil, m.err
	}
	if !kept {
		return updated, nil
	}
	merged := c.format.write(result)
	if c.format == msgpackFormat {
		if _, complete := expandReferences(merged, nil); !complete {
			return nil, errInterned
		}
	}
	if knownTree == storedTree {
		// T may be unable to read the stored row. If that is due to what was kept, the row is damaged.
		if _, err := p.decode(merged, p.zero()); err != nil {
			return updated, nil
		}
	}
	return merged, nil
}

// storedTrees parses a stored row, and what this program would write for it. Both are nil if the row is malformed.
// They are one tree if this program can't read the row, or can't write it back.
// REQUIRES: JSON is valid.
func (p *plan) storedTrees(data []byte) (stored, known *node) {
	value := p.zero()
	stored, err := p.tree(data, value)
	if err != nil {
		if p.format == msgpackFormat && msgpackscan.Check(data) != nil {
			return nil, nil
		}
		// A value that T can't hold, such as a number of a wider type, must not cost the row its other fields.
		stored = p.format.parse(data)
		return stored, stored
	}
	known, err = p.tree(storedForm(p, value), p.zero())
	if err != nil {
		return stored, stored
	}
	return stored, known
}

// storedForm returns what Marshal writes for v. If it refuses v, that is any encoding of v, or nil.
func storedForm(p *plan, v reflect.Value) []byte {
	if data, _, err := p.store(v); err == nil {
		return data
	}
	return encodingOf(p, v)
}

var errUnknownField = errors.New("unknown field")

// findUnknownJSON fails if valid JSON may have a field that p lacks.
func findUnknownJSON(p *plan, data []byte) error {
	known := 0
	count, err := visitParts(p.indirect(), data, func(p *plan, part []byte) error {
		known++
		return findUnknownJSON(p, part)
	})
	switch {
	case err != nil, known < count:
		return errUnknownField
	case data[0] == '{' && p.indirect().isCustomStruct(), p.indirect().isCustomContainer():
		return errUnknownField // Only the type's own methods know its fields.
	}
	return nil
}

// tree decodes data into v, and parses it.
func (p *plan) tree(data []byte, v reflect.Value) (_ *node, err error) {
	var found findings
	if p.format == jsonFormat {
		err = decodeJSON(p, data, v)
	} else {
		found, err = decodeMsgpack(p, data, v, false)
	}
	if err != nil {
		return nil, err
	}
	if len(found.interned) > 0 {
		data, _ = expandReferences(data, found.interned)
	}
	return p.format.parse(data), nil
}

// merger copies unknown fields from one tree to another.
type merger struct {
	recorded Recorded
	// lacking is the result of survey.lackingTypes.
	lacking map[reflect.Type]string
	// dropped counts the sealed values whose unknown fields, if they have any, could not be merged.
	dropped int
	// err is set if a field would be lost or misplaced.
	err error
	// copied has the unknown fields that were copied, except for second names of known ones.
	copied []*node
}

// merge adds the unknown fields of stored to updated, and reports whether there were any.
// known is what this program would have written for stored, had it changed nothing.
func (m *merger) merge(p *plan, stored, known, updated *node) (kept bool) {
	if stored != nil && stored.shape != updated.shape && stored.shape != shapeScalar && updated.shape != shapeScalar {
		if unknown, _ := p.decode(p.format.write(stored), p.zero()); unknown && p.indirect().form == formStruct {
			m.err = fmt.Errorf("the stored %v has fields that this program lacks, and differs in the option "+
				"as_array; declare it as the program that wrote the row does", p.typ)
		}
	}
	if known == nil {
		known = stored
	}
	switch null := p.format.null(); {
	case stored == nil, string(stored.raw) == null, nilable(p.typ) && string(updated.raw) == null:
		return false
	case p.indirect().isSealed():
		return m.mergeSealed(p.indirect(), stored, known, updated)
	case stored.shape != updated.shape, stored.shape == shapeScalar:
		return false
	}
	p = p.indirect()
	switch {
	case p.form == formStruct && stored.shape == shapeMap && len(p.embeds) > 0:
		return m.mergeNested(p, stored, known, updated)
	case p.form == formStruct && stored.shape == shapeMap:
		return m.mergeStruct(p, stored, known, updated)
	case p.form == formStruct:
		for i := range min(len(p.fields), len(stored.children), len(known.children), len(updated.children)) {
			kept = m.merge(p.fields[i].plan, stored.children[i], known.children[i], updated.children[i]) || kept
		}
	case p.form == formMap:
		storedByKey := byCurrentKey(p.key, stored, updated)
		knownByKey := byKey(known)
		for _, child := range updated.children {
			kept = m.merge(p.elem, storedByKey[child.name], knownByKey[child.name], child) || kept
		}
	case p.form == formList && !p.elem.exact():
		return m.mergeList(p, stored, known, updated)
	}
	return kept
}

func (m *merger) mergeList(p *plan, stored, known, updated *node) (kept bool) {
	matches, doubtful := matchElements(p.elem.indirect(), known.children, updated.children)
	for _, from := range append(doubtful, confusable(stored.children, known.children, matches)...) {
		if from >= len(stored.children) {
			continue
		}
		if m.hasUnknownValue(p.elem, stored.children[from], known.children[from]) {
			m.err = fmt.Errorf("an element of a %v has values in fields that this program lacks, and may have been "+
				"either changed or replaced; declare those fields, erase them with table.Convert, or identify the "+
				"elements by a unique field that is named ID or tagged `table:\"id\"`", p.typ)
			return false
		}
	}
	for to, from := range matches {
		if from != unmatched && from < len(stored.children) {
			kept = m.merge(p.elem, stored.children[from], known.children[from], updated.children[to]) || kept
		}
	}
	return kept
}

// hasUnknown reports whether stored has fields that p lacks.
func hasUnknown(p *plan, stored, known *node) bool {
	var m merger
	return m.merge(p, stored, known, p.format.parse(p.format.write(known))) || m.err != nil
}

// hasUnknownValue reports whether stored has a field that p lacks, and that is not empty.
func (m *merger) hasUnknownValue(p *plan, stored, known *node) bool {
	trial := merger{recorded: m.recorded, lacking: m.lacking}
	kept := trial.merge(p, stored, known, p.format.parse(p.format.write(known)))
	holdsValue := func(n *node) bool { return p.format.holdsValue(n, m.recorded) }
	return trial.err != nil || (kept && slices.ContainsFunc(trial.copied, holdsValue))
}

func (m *merger) mergeStruct(p *plan, stored, known, updated *node) (kept bool) {
	p = p.withInlined(stored)
	storedFields := byField(p, stored)
	var unknown []*node
	for _, child := range stored.children {
		f := p.lookup(child.name)
		if f != nil && f.prefers(storedFields[f], child) {
			f = nil
		}
		if f == nil && (p.privateKey == "" || child.name != p.privateKey) {
			unknown = append(unknown, child)
			if child.key[0] != aliasMark || !p.repeatsKnown(stored, child) {
				m.copied = append(m.copied, child)
			}
		}
	}
	if p.format == jsonFormat && len(storedFields)+len(unknown) < len(byKey(stored)) {
		m.err = fmt.Errorf("the stored %v has fields whose names differ only in case; declare all of them", p.typ)
	}
	knownFields := byField(p, known)
	updatedFields := byField(p, updated)
	for _, child := range updated.children {
		if f := p.lookup(child.name); f != nil {
			kept = m.merge(f.plan, storedFields[f], knownFields[f], child) || kept
		}
	}
	keepsAlias := slices.ContainsFunc(unknown, func(n *node) bool { return n.key[0] == aliasMark })
	for _, f := range p.fields {
		old := storedFields[f]
		if old == nil || updatedFields[f] != nil || !allocated(p, f, updatedFields) {
			continue
		}
		if empty := m.mergeOmitted(f.plan, old); empty != nil {
			// The struct is omitted because its known fields are empty.
			updated.children = append(updated.children, empty)
			kept = true
		} else if keepsAlias {
			// A kept field may be this one under another name. Only an explicit zero overrides it.
			updated.children = append(updated.children, &node{key: old.key, raw: explicitZero(f.plan)})
		}
	}
	for _, child := range unknown {
		if f := p.lookup(child.name); f != nil {
			useFirstName(p, f, storedFields[f], updated)
		}
	}
	updated.children = slices.Concat(unknown, updated.children)
	return kept || len(unknown) > 0
}

// mergeOmitted returns a zero struct with the unknown fields of stored, or nil if there are none.
func (m *merger) mergeOmitted(p *plan, stored *node) *node {
	zero := &node{shape: shapeMap}
	known := new(node)
	switch {
	case p.isCustomStruct() && m.lacking[p.typ] != "":
		data := storedForm(p, p.zero())
		if data == nil {
			return nil
		}
		zero = p.format.parse(data)
	case p.form != formStruct:
		return nil
	}
	zero.key = stored.key
	if !m.merge(p, stored, known, zero) {
		return nil
	}
	return zero
}

// useFirstName writes f under the name of old, even if it is empty. Otherwise a kept field that has its second name
// would be read in its place.
func useFirstName(p *plan, f *field, old, updated *node) {
	child := byField(p, updated)[f]
	if child == nil {
		child = &node{raw: []byte(jsonFormat.null())}
		updated.children = append(updated.children, child)
	}
	child.key = old.key
	child.name = old.name
}

// prefers reports whether first has the first name of f, and other its second name, which is then another field's.
func (f *field) prefers(first, other *node) bool {
	return f.secondName != "" && other.name == f.secondName && first != nil && first.name != f.secondName
}

// mergeCustom merges a struct whose methods write a map. A key is unknown if they neither write nor read it.
func (m *merger) mergeCustom(p *plan, stored, known, updated *node) (kept bool) {
	original := p.format.write(updated)
	merged := p.format.parse(original)
	knownByKey := byKey(known)
	mergedByKey := byKey(merged)
	var unknown []*node
	for _, child := range stored.children {
		f := p.lookup(child.name)
		target := mergedByKey[child.name]
		if f != nil && target != nil {
			kept = m.merge(f.plan, child, knownByKey[child.name], target) || kept
		} else if f == nil && target == nil && knownByKey[child.name] == nil {
			unknown = append(unknown, child)
		} else if f == nil {
			kept = m.mergeUntyped(child, knownByKey[child.name], target) || kept
		}
	}
	// The methods may read a key that they no longer write, such as a former name.
	areRead := func(keys ...*node) bool {
		with := &node{shape: shapeMap, children: slices.Concat(keys, updated.children)}
		return !p.decodeAlike(original, p.format.write(with))
	}
	if len(unknown) > 0 && areRead(unknown...) {
		unknown = slices.DeleteFunc(unknown, func(n *node) bool { return areRead(n) })
	}
	m.copied = append(m.copied, unknown...)
	merged.children = slices.Concat(unknown, merged.children)
	return (kept || len(unknown) > 0) && m.adopt(p, updated, merged)
}

// adopt gives updated the children of merged, and reports whether it did, unless the methods of p read that differently.
func (m *merger) adopt(p *plan, updated, merged *node) bool {
	if !p.decodeAlike(p.format.write(updated), p.format.write(merged)) {
		m.dropped++
		return false
	}
	updated.children = merged.children
	return true
}

// mergeUntyped merges nested maps that a method writes, whose Go type is not known.
func (m *merger) mergeUntyped(stored, known, updated *node) (kept bool) {
	if known == nil || updated == nil || stored.shape != shapeMap || updated.shape != shapeMap {
		return false
	}
	knownByKey := byKey(known)
	updatedByKey := byKey(updated)
	for _, child := range stored.children {
		if knownByKey[child.name] == nil && updatedByKey[child.name] == nil {
			updated.children = append(updated.children, child)
			m.copied = append(m.copied, child)
			kept = true
		} else {
			kept = m.mergeUntyped(child, knownByKey[child.name], updatedByKey[child.name]) || kept
		}
	}
	return kept
}

// mergeContainer merges a slice or map whose methods encode it as if it had none.
func (m *merger) mergeContainer(p *plan, stored, known, updated *node) (kept bool) {
	plain := *p
	plain.form = formList
	if p.key != nil {
		plain.form = formMap
	}
	if (plain.form == formMap) != (stored.shape == shapeMap) {
		return false
	}
	// The methods may reorder the elements, so known is derived from each stored one.
	aligned := &node{shape: stored.shape}
	for _, child := range stored.children {
		value := p.elem.zero()
		_, err := p.elem.decode(p.format.write(child), value)
		data := storedForm(p.elem, value)
		if err != nil || data == nil {
			return false
		}
		element := p.format.parse(data)
		element.name = child.name
		aligned.children = append(aligned.children, element)
	}
	if slices.ContainsFunc(known.children, func(n *node) bool { return hasUnknown(p.elem, n, n) }) {
		return false // The methods use names of their own.
	}
	merged := p.format.parse(p.format.write(updated))
	return m.merge(&plain, stored, aligned, merged) && m.adopt(p, updated, merged)
}

func (p *plan) decodeAlike(a, b []byte) bool {
	if outer := p.enclosing; outer != nil {
		return outer.decodeAlike(outer.enclose(a), outer.enclose(b))
	}
	first := p.zero()
	second := p.zero()
	_, errA := p.decode(a, first)
	_, errB := p.decode(b, second)
	if errA != nil || errB != nil {
		return false
	}
	// DeepEqual is false for any value with a NaN or a function.
	return reflect.DeepEqual(first.Interface(), second.Interface()) ||
		(compare(p, first, second) == nil && compare(p, second, first) == nil &&
			sameEncoding(p.typ, encodingOf(p, first), encodingOf(p, second)))
}

// allocated reports whether decoding the present fields allocates the embedded pointers that lead to f.
func allocated(p *plan, f *field, present map[*field]*node) bool {
	parent := f.index[:len(f.index)-1]
	return !f.behindPointer || slices.ContainsFunc(p.fields, func(g *field) bool {
		return present[g] != nil && len(g.index) > len(parent) && slices.Equal(g.index[:len(parent)], parent)
	})
}

// explicitZero returns MessagePack that decodes as the zero value.
func explicitZero(p *plan) []byte {
	data := encodingOf(p, p.zero())
	read := p.zero()
	if _, err := p.decode(data, read); err != nil || !read.IsZero() {
		return []byte{msgpcode.Nil}
	}
	return data
}

func byKey(n *node) map[string]*node {
	children := make(map[string]*node, len(n.children))
	for _, child := range n.children {
		children[child.name] = child
	}
	return children
}

// byField returns the last value of each known field.
func byField(p *plan, n *node) map[*field]*node {
	children := map[*field]*node{}
	for _, child := range n.children {
		if f := p.lookup(child.name); f != nil && !f.prefers(children[f], child) {
			children[f] = child
		}
	}
	return children
}
