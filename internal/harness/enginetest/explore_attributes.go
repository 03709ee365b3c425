package enginetest

import (
	"bytes"
	"fmt"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// setAttributes sets or removes some attributes in both batches, if the engine keeps any.
func (x *explorer) setAttributes(b, m statemachine.Batch) error {
	engine, ok := b.(statemachine.AttributeBatch)
	if !ok || x.rng.IntN(3) > 0 {
		return nil
	}
	for range x.rng.IntN(4) {
		key, value := []byte(x.key()), bytes.Repeat([]byte{0xab}, x.rng.IntN(20))
		if x.rng.IntN(3) == 0 {
			value = nil
		}
		if err := differ(fmt.Sprintf("set attribute %q", key), nil, nil,
			engine.SetAttribute(key, value),
			m.(statemachine.AttributeBatch).SetAttribute(key, value)); err != nil {
			return err
		}
	}
	return nil
}

// compareAttributes compares all attributes, now and then.
func (x *explorer) compareAttributes() error {
	engine, ok := x.engine.(statemachine.AttributeEngine)
	if !ok || x.rng.IntN(10) > 0 {
		return nil
	}
	list := func(e statemachine.AttributeEngine) (all []string, err error) {
		err = e.Attributes(func(a statemachine.Attribute) bool {
			all = append(all, fmt.Sprintf("%q=%x", a.Key, a.Value))
			return true
		})
		return all, err
	}
	got, gotErr := list(engine)
	want, wantErr := list(x.model)
	return differLists("attributes", got, want, gotErr, wantErr)
}
