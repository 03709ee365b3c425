package enginetest

import (
	"bytes"
	"io"
	"slices"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

var _ statemachine.AttributeEngine = (*Model)(nil)

// attributeList is a model's attributes, in order of their keys; nil for none.
type attributeList struct{ list []statemachine.Attribute }

func (l *attributeList) all() []statemachine.Attribute {
	if l == nil {
		return nil
	}
	return l.list
}

// with returns the list with changes applied. A nil value removes an attribute.
func (l *attributeList) with(changes []statemachine.Attribute) *attributeList {
	if len(changes) == 0 {
		return l
	}
	list := slices.Clone(l.all())
	for _, c := range changes {
		at, found := slices.BinarySearchFunc(list, c.Key,
			func(a statemachine.Attribute, key []byte) int { return bytes.Compare(a.Key, key) })
		if found {
			list = slices.Delete(list, at, at+1)
		}
		if c.Value != nil {
			list = slices.Insert(list, at, c)
		}
	}
	if len(list) == 0 {
		return nil
	}
	return &attributeList{list}
}

// SetAttribute sets or removes an attribute when the batch commits.
func (b *modelBatch) SetAttribute(key, value []byte) error {
	c, err := b.rlock()
	defer c.mu.RUnlock()
	if err != nil {
		return err
	}
	b.attributes = append(b.attributes, statemachine.Attribute{Key: bytes.Clone(key), Value: bytes.Clone(value)})
	return nil
}

// Attributes calls fn for each [statemachine.Attribute] as of the last committed batch, until fn
// returns false.
func (m *Model) Attributes(fn func(statemachine.Attribute) bool) error {
	c, err := m.rlock()
	at := c.newest()
	c.mu.RUnlock()
	if err != nil {
		return err
	}
	for _, a := range at.attributes.all() {
		if !fn(a) {
			break
		}
	}
	return nil
}

func (l *versionList) NextAttribute() (statemachine.Attribute, error) {
	if len(l.attributes) == 0 {
		return statemachine.Attribute{}, io.EOF
	}
	a := l.attributes[0]
	l.attributes = l.attributes[1:]
	return a, nil
}
