package rowcodec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

// A sealed value is one that its own methods store. Its unknown fields can be merged if the methods write maps, in the
// row's format or as JSON or MessagePack in a string. Otherwise only the catalog shows that there may be such fields.
// Then an unchanged value keeps its stored bytes, and a change is refused.

// content returns the map or list that the methods of p have written as n, and a plan in the format of that.
// It returns its arguments if n is no string with such content.
func (p *plan) content(n *node) (*plan, *node) {
	if n.shape != shapeScalar || len(n.raw) == 0 {
		return p, n
	}
	token := p.format.tokenOf(n.raw)
	if !isText(&token) {
		return p, n
	}
	text := token.Bytes
	if p.format == jsonFormat {
		text = []byte(unquote(n.raw))
	}
	var f format
	switch {
	case json.Valid(text):
		f = jsonFormat
	case isOneMsgpackValue(text):
		f = msgpackFormat
	default:
		return p, n
	}
	parsed := f.parse(text)
	if parsed.shape == shapeScalar {
		return p, n
	}
	inner := *planWith(p.typ, f, p.choice)
	inner.form = formCustom
	inner.enclosing = p
	return &inner, parsed
}

func isOneMsgpackValue(data []byte) bool {
	rest, err := msgpackscan.Skip(data)
	return err == nil && len(rest) == 0 && msgpackscan.Check(data) == nil
}

// enclose is the inverse of content.
func (p *plan) enclose(content []byte) []byte {
	var text any = content
	if p.format == jsonFormat {
		text = string(content)
	}
	v := reflect.ValueOf(text)
	return encodingOf(planFor(v.Type(), p.format), copyOf(v))
}

// mergeSealed is merge for a sealed value.
func (m *merger) mergeSealed(p *plan, stored, known, updated *node) (kept bool) {
	lacked, lacks := m.lacking[p.typ]
	if !lacks {
		return m.mergeContent(p, stored, known, updated)
	}
	// The methods may not be able to read the stored value, or known may be of another spelling of it.
	storedData := p.format.write(stored)
	value := p.zero()
	var knownData []byte
	if _, err := p.decode(storedData, value); err == nil {
		knownData = storedForm(p, value)
	}
	if knownData != nil {
		known = p.format.parse(knownData)
		if known.hash() == stored.hash() {
			return false
		}
		if m.canKeep(p, stored, known) {
			dropped := m.dropped
			kept = m.mergeContent(p, stored, known, updated)
			if m.dropped == dropped {
				return kept
			}
		}
	}
	if p.decodeAlike(storedData, p.format.write(updated)) {
		updated.shape = stored.shape
		updated.raw = stored.raw
		updated.children = stored.children
		m.copied = append(m.copied, &node{raw: storedData, hasValue: true})
		return true
	}
	m.err = fmt.Errorf("another version's %v has the field %q, which this program's marshaling methods would erase; "+
		"update this program, or if the field is gone for good, %s or declare a table.Convert",
		p.typ, lacked, removalOf(lacked))
	return false
}

// canKeep reports whether mergeContent restores all that the methods of p omit from stored when they write known.
func (m *merger) canKeep(p *plan, stored, known *node) bool {
	trial := merger{recorded: m.recorded, lacking: m.lacking}
	result := p.format.parse(p.format.write(known))
	trial.mergeContent(p, stored, known, result)
	inner, storedContent := p.content(stored)
	_, resultContent := p.content(p.format.parse(p.format.write(result))) // The merge has outdated its hashes.
	return trial.err == nil && inner.format.covers(resultContent, storedContent)
}

// covers reports whether result has all values of stored.
func (f format) covers(result, stored *node) bool {
	switch {
	case result == nil:
		return !f.holdsValue(stored, nil)
	case result.shape != stored.shape, stored.shape == shapeScalar:
		return result.hash() == stored.hash()
	case stored.shape == shapeMap:
		keys := byKey(result)
		return !slices.ContainsFunc(stored.children, func(n *node) bool { return !f.covers(keys[n.name], n) })
	}
	// Methods may write a set in any order.
	elements := map[uint64]bool{}
	for _, n := range result.children {
		elements[n.hash()] = true
	}
	for i, n := range stored.children {
		if i >= len(result.children) || (!elements[n.hash()] && !f.covers(result.children[i], n)) {
			return false
		}
	}
	return true
}

// mergeContent merges what the methods of p have written, as far as it has maps.
func (m *merger) mergeContent(p *plan, stored, known, updated *node) (kept bool) {
	if stored.shape != shapeScalar {
		return m.mergeWritten(p, stored, known, updated)
	}
	if stored.hash() == known.hash() {
		return false
	}
	inner, storedContent := p.content(stored)
	knownIn, knownContent := p.content(known)
	updatedIn, updatedContent := p.content(updated)
	isAlike := func(other *plan) bool { return other != p && other.format == inner.format }
	if inner == p || !isAlike(knownIn) || !isAlike(updatedIn) {
		m.dropped++
		return false
	}
	copied := len(m.copied)
	if !m.mergeWritten(inner, storedContent, knownContent, updatedContent) {
		return false
	}
	for i, n := range m.copied[copied:] { // The caller knows only the row's format.
		m.copied[copied+i] = &node{raw: []byte(p.format.null()), hasValue: inner.format.holdsValue(n, m.recorded)}
	}
	updated.raw = p.enclose(inner.format.write(updatedContent))
	return true
}

func (m *merger) mergeWritten(p *plan, stored, known, updated *node) (kept bool) {
	switch {
	case stored.shape != updated.shape:
		m.dropped++
	case p.form == formStruct:
		return m.mergeStruct(p, stored, known, updated)
	case p.isCustomContainer():
		return m.mergeContainer(p, stored, known, updated)
	case stored.shape == shapeMap:
		return m.mergeCustom(p, stored, known, updated)
	}
	return false
}
