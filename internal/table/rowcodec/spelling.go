package rowcodec

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/vmihailenco/msgpack/v5"
)

// Spelling is a row as release 0.7 stored it, with the marshaled form of strings that Marshal stores themselves.
type Spelling struct {
	// Data is the encoded row.
	Data []byte
	// Strings has the marshaled form of each string that has a second spelling.
	Strings map[string]string
	// forms are the encoded marshaled forms. Their lengths or quotes keep them from matching a part of a string.
	forms [][]byte
}

// Respell returns the second spelling of the value at pointer, a *T. It returns nil if there is none.
func (c *Codec) Respell(pointer any) *Spelling {
	p := c.plan()
	if p.traits&(hasQuietChange|hasInterface) == 0 {
		return nil
	}
	row := reflect.ValueOf(pointer).Elem()
	var forms [][]byte
	var texts map[string]string
	visitScalars(p, row, func(p *plan, v reflect.Value, _ []string) {
		if !p.hasSecondSpelling(v) {
			return
		}
		if texts == nil {
			texts = map[string]string{}
		}
		form, _ := p.throughMethods(v)
		texts[v.String()] = form.String()
		forms = append(forms, encodingOf(p, v))
		if p.format != jsonFormat { // In MessagePack, a plain string has another header than a marshaled text.
			plain, _ := msgpack.Marshal(form.String())
			forms = append(forms, plain)
		}
	})
	if len(forms) == 0 {
		return nil
	}
	var data []byte
	var err error
	if p.format == jsonFormat {
		j := jsonEncoder{attempt: respelled}
		data, err = j.value(p, row, maxPartDepth)
	} else {
		data, _, err = encodeMsgpack(p, row, respelled)
	}
	if err != nil {
		return nil // Release 0.7 could not store the row.
	}
	return &Spelling{Data: data, Strings: texts, forms: forms}
}

// OccursIn reports whether an encoded row has one of the marshaled forms.
func (s *Spelling) OccursIn(row []byte) bool {
	return slices.ContainsFunc(s.forms, func(form []byte) bool { return bytes.Contains(row, form) })
}

// hasSecondSpelling reports whether v is stored itself, although release 0.7 stored its marshaled form.
func (p *plan) hasSecondSpelling(v reflect.Value) bool {
	return p.choice == untagged && p.onlyMarshals() && p.changes(v) && p.displays(v) && p.normalizes(v)
}
