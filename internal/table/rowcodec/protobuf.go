package rowcodec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A protobuf message keeps content in fields that no format writes, which in any other struct would be a cache.
// Messages are recognized by their fields, so that programs need not link protobuf.

const (
	protobufImpl    = "google.golang.org/protobuf/internal/impl"
	protobufDynamic = "google.golang.org/protobuf/types/dynamicpb"

	protobufRemedy = `use a Codec that calls proto.Marshal, in table.Options or stream.NewWith ` +
		`(see "Protobuf rows" in the guide to tables)`
)

// messagePart is a sort of content that may be dropped. Its value is for messages.
type messagePart string

const (
	privateFields  messagePart = "private fields"
	nestedMessages messagePart = "nested messages"
	presence       messagePart = "fields that are set"
	unknownFields  messagePart = "unknown fields"
	extensions     messagePart = "extensions"
	emptyBytes     messagePart = "bytes that are set but empty"
	oneof          messagePart = "oneof"
)

// messageField is a field of a message that may be dropped.
type messageField struct {
	index int
	part  messagePart
}

// isMessage reports whether t is a protobuf message of any API, or of the generators that preceded them.
func isMessage(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for sf := range t.Fields() {
		if sf.Type.PkgPath() == protobufImpl || (sf.IsExported() && partsByName[sf.Name] != "") {
			return true
		}
	}
	return t.PkgPath() == protobufDynamic
}

var partsByName = map[string]messagePart{
	"unknownFields":          unknownFields,
	"XXX_unrecognized":       unknownFields,
	"extensionFields":        extensions,
	"XXX_extensions":         extensions,
	"XXX_InternalExtensions": extensions,
}

// messageFields returns the fields of t that the format may drop, if t is a message.
func (f format) messageFields(t reflect.Type) (fields []messageField) {
	if !isMessage(t) {
		return nil
	}
	for sf := range t.Fields() {
		options := strings.Split(sf.Tag.Get("protobuf"), ",")
		hasPresence := options[0] == "bytes" && !slices.Contains(options, "rep") &&
			(!slices.Contains(options, "proto3") || slices.Contains(options, "oneof"))
		var part messagePart
		switch {
		case holdsNoData(sf), isSizeCache(sf):
		case sf.Name == "XXX_presence":
			part = presence
		case sf.Name == "XXX_lazyUnmarshalInfo", !sf.IsExported() && indirect(sf.Type).Kind() == reflect.Struct:
			part = nestedMessages // Protobuf may decode them only when they are used.
		case !sf.IsExported(), f.excludes(sf):
			part = partsByName[sf.Name]
			if part == "" && !sf.IsExported() {
				part = privateFields
			}
		case sf.Tag.Get("protobuf_oneof") != "":
			part = oneof
		case f == jsonFormat && hasPresence && sf.Type.Kind() == reflect.Slice:
			part = emptyBytes // The generated tag has omitempty.
		}
		if part != "" {
			fields = append(fields, messageField{sf.Index[0], part})
		}
	}
	return fields
}

func isSizeCache(sf reflect.StructField) bool { return sf.Name == "sizeCache" }

// isSet reports whether the field has content in the message v.
func (f messageField) isSet(v reflect.Value) bool {
	v = v.Field(f.index)
	switch {
	case f.part == emptyBytes:
		return !v.IsNil() && v.Len() == 0
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Map:
		return v.Len() > 0
	}
	return !v.IsZero()
}

// checkMessages fails if the row v has a protobuf message whose content would be dropped. refused says that the row
// could not be stored.
func (p *plan) checkMessages(v reflect.Value, refused bool) error {
	if p.traits&(hasMessage|hasInterface) == 0 {
		return nil
	}
	w := messageWalk{refused: refused}
	return w.walk(p, v, 0)
}

// messageContent is a part of the messages of one type.
type messageContent struct {
	typ  reflect.Type
	part messagePart
}

func (c messageContent) dropped() error {
	return fmt.Errorf("the protobuf message %v would lose its %s; %s", c.typ, c.part, protobufRemedy)
}

// messageWalk visits the messages in an addressable value.
type messageWalk struct {
	refused, inInterface bool
	// counts is set to count the messages that have each part. Otherwise the first such message is an error.
	counts map[messageContent]int
	seen   visited
}

func (w *messageWalk) walk(p *plan, v reflect.Value, depth int) error {
	kind := v.Kind()
	switch {
	case p.traits&(hasMessage|hasInterface) == 0, nilable(p.typ) && (v.IsNil() || w.revisits(v, depth)):
	case w.counts == nil && kind != reflect.Pointer && (p.form == formCustom || p.privateKey == jsonKey):
		return w.throughMethods(p, v)
	case kind == reflect.Pointer:
		return w.walk(p.elem, v.Elem(), depth+1)
	case kind == reflect.Interface:
		return w.held(p.held(v.Elem().Type()), v.Elem(), depth+1)
	case kind == reflect.Struct:
		return w.fields(p, v, depth+1)
	default:
		return w.elements(p.elem, v, depth+1)
	}
	return nil
}

// revisits detects cycles. Shallow values don't pay for it.
func (w *messageWalk) revisits(v reflect.Value, depth int) bool {
	const shallow = 12
	if depth < shallow {
		return false
	}
	if w.seen == nil {
		w.seen = visited{}
	}
	return !w.seen.enter(v, v)
}

func (w *messageWalk) held(p *plan, v reflect.Value, depth int) error {
	if p.traits&(hasMessage|hasInterface) == 0 {
		return nil
	}
	outer := w.inInterface
	w.inInterface = true
	err := w.walk(p, copyOf(v), depth)
	w.inInterface = outer
	return err
}

func (w *messageWalk) elements(p *plan, container reflect.Value, depth int) error {
	for key, elem := range container.Seq2() {
		if !elem.CanAddr() {
			elem = copyOf(elem)
		}
		if err := w.walk(p, elem, depth); err != nil {
			return inElement(key, err)
		}
	}
	return nil
}

func (w *messageWalk) fields(p *plan, v reflect.Value, depth int) error {
	var counted []messagePart
	for _, f := range p.message {
		content := messageContent{p.typ, f.part}
		switch {
		case !f.isSet(v), slices.Contains(counted, f.part):
		case f.part == oneof && (!w.refused || w.inInterface):
			// A oneof is never lost in silence, so it only explains a refusal.
		case w.counts == nil:
			return content.dropped()
		default:
			counted = append(counted, f.part)
			w.counts[content]++
		}
	}
	for _, f := range p.members {
		if err := w.walk(f.plan, f.of(v), depth); err != nil {
			return inField(f.goName, err)
		}
	}
	return nil
}

// throughMethods checks a value with marshaling methods, which may or may not use protobuf's own encoding.
func (w *messageWalk) throughMethods(p *plan, v reflect.Value) error {
	written := w.count(p, v)
	if len(written) == 0 {
		return nil
	}
	if w.inInterface && p.form == formCustom && p.format.unmarshaler(p.typ) == nil && !p.selfCoded {
		return nil // Its content is what the method writes.
	}
	read := p.zero()
	if _, err := p.decode(encodingOf(p, v), read); err != nil {
		read.SetZero()
	}
	kept := w.count(p, read)
	for content, count := range written {
		if kept[content] < count {
			return content.dropped()
		}
	}
	return nil
}

func (w *messageWalk) count(p *plan, v reflect.Value) map[messageContent]int {
	counter := messageWalk{refused: w.refused, inInterface: w.inInterface, counts: map[messageContent]int{}}
	_ = counter.walk(p, v, 0) // It fails only if it doesn't count.
	return counter.counts
}
