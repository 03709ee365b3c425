package rowcodec

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

const (
	// maxKinds limits the fields that Kinds describes one by one, because every write of a table reads their record.
	maxKinds = 256
	// restPath stands for all the other fields.
	restPath = "..."
	// digestKind begins the kind of restPath, and repetitionKind that of a type within itself.
	digestKind     = "type with the digest "
	repetitionKind = "repetition of ."
)

// FieldKind describes a field, or a part of its type, at any depth.
type FieldKind struct {
	// Stored is its path by stored names, such as "items[].price", and Go that by Go names.
	Stored, Go string
	// Kind is "bool", "number", "string", "blob", "time", "list", "map" or "other". If Stored ends in "()", it tells
	// apart the types that share one of those.
	Kind string
	// Detail is set if release 0.5 does not record the path.
	Detail bool

	// failsAt is the Go path of its errors. Those of a map's key, or from a method, have the path of the whole value.
	failsAt string
	outline *outline
}

// outline is the description of a type.
type outline struct {
	kinds []FieldKind
	// describedAt has the Go paths of kinds. Each maps to itself, or in a recursive type to the first occurrence.
	describedAt map[string]string
}

// place is an occurrence of a type in T.
type place struct {
	FieldKind
	plan  *plan
	outer *place
}

// Kinds describes T, the outer fields first. Like Class, it counts as a use of the codec.
func (c *Codec) Kinds() []FieldKind {
	o, places := c.outline()
	if len(places) > maxKinds+1 {
		kind := digestKind + digestOf(places[maxKinds+1:])
		o.kinds = append(o.kinds, FieldKind{
			Stored: restPath, Go: restPath, Kind: kind, Detail: true, failsAt: restPath, outline: o,
		})
	}
	return o.kinds
}

// outline describes the row and the first maxKinds places in it. It returns those, followed by their other parts.
func (c *Codec) outline() (*outline, []*place) {
	o := &outline{describedAt: map[string]string{}}
	places := []*place{{FieldKind: FieldKind{outline: o}, plan: c.plan().indirect()}}
	for i := 0; i < len(places) && i <= maxKinds; i++ {
		places = append(places, o.describe(places[i])...)
	}
	return o, places
}

// describe adds the kinds of a place, and returns the parts that remain to be described.
func (o *outline) describe(at *place) []*place {
	if at.outer != nil {
		o.kinds = append(o.kinds, at.FieldKind)
	}
	first := at
	for outer := at.outer; outer != nil; outer = outer.outer {
		if outer.plan.typ == at.plan.typ {
			first = outer
		}
	}
	o.describedAt[at.Go] = first.Go
	variant := at.FieldKind
	variant.Stored += "()"
	variant.Detail = true
	variant.Kind = at.plan.variant()
	var parts []*place
	if first == at {
		parts = at.parts()
	} else {
		variant.Kind = repetitionKind + first.Stored
	}
	if variant.Kind != at.Kind {
		o.kinds = append(o.kinds, variant)
	}
	return parts
}

// parts returns the keys, elements or fields of a place.
func (at *place) parts() (parts []*place) {
	add := func(stored, goName string, p *plan, isKey bool) {
		part := &place{FieldKind: at.FieldKind, plan: p.indirect(), outer: at}
		part.Stored = joinPath(at.Stored, stored)
		part.Go = joinPath(at.Go, goName)
		part.Kind = part.plan.kind()
		part.Detail = at.Detail || isKey || at.plan.form == formCustom
		if !part.Detail {
			part.failsAt = part.Go
		}
		parts = append(parts, part)
	}
	if at.plan.key != nil {
		add("[key]", "[key]", at.plan.key, true)
	}
	if at.plan.elem != nil && at.plan.form != formBytes {
		add("[]", "[]", at.plan.elem, false)
	}
	for _, f := range at.plan.fields {
		add("."+f.name, "."+f.goName, f.plan, false)
	}
	return parts
}

// digestOf identifies the kinds of places and of all their parts. It visits each type once, because types that refer to
// each other have too many paths.
func digestOf(places []*place) string {
	sum := sha256.New()
	firstAt := map[reflect.Type]string{}
	for i := 0; i < len(places); i++ {
		at := places[i]
		fmt.Fprintln(sum, at.Stored, at.Kind, at.plan.variant(), firstAt[at.plan.typ])
		if parts := at.parts(); len(parts) > 0 && firstAt[at.plan.typ] == "" {
			firstAt[at.plan.typ] = at.Stored
			places = append(places, parts...)
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil)[:8])
}

func joinPath(outer, step string) string {
	return strings.ToValidUTF8(strings.TrimPrefix(outer+step, "."), "?")
}

func (p *plan) kind() string {
	switch p.form {
	case formBool:
		return "bool"
	case formInt, formUint, formFloat:
		return "number"
	case formString:
		return "string"
	case formBytes:
		return "blob" // In JSON it can't read a string that is not base64.
	case formTime:
		return "time"
	case formList:
		return "list"
	case formMap, formStruct:
		return "map"
	}
	return "other"
}

// variant is like kind, but differs between types of one kind that can't read each other's values.
func (p *plan) variant() string {
	switch kind := p.typ.Kind(); {
	case p.form == formCustom, p.form == formInterface:
		return fmt.Sprintf("%v (%v)", recordedName(p.typ), kind)
	case p.form == formStruct && p.asArray:
		return fmt.Sprintf("struct of %d fields", len(p.fields))
	case p.form == formStruct:
		return "struct"
	case kind == reflect.Array:
		return fmt.Sprintf("sequence of %d", p.typ.Len())
	case kind == reflect.Slice:
		return "slice"
	case kind == reflect.Map:
		return "Go map"
	}
	return p.kind()
}

// recordedName returns the name that t has in Go 1.26, so that programs record the same kinds with any Go release.
// Since Go 1.27, json.RawMessage is an alias of jsontext.Value.
func recordedName(t reflect.Type) string {
	if t == rawJSONType {
		return "json.RawMessage"
	}
	// A type argument has the whole path of its package.
	return strings.ReplaceAll(t.String(), jsontextPath+".Value", "encoding/json.RawMessage")
}

// IsRest reports whether k stands for all the fields that Kinds does not describe one by one. It is then the last.
func (k FieldKind) IsRest() bool { return k.Stored == restPath }

// Caused reports whether err is an error of Unmarshal at exactly this field.
func (k FieldKind) Caused(err error) bool {
	paths := k.outline.pathsTo(err)
	return len(paths) > 1 && paths[len(paths)-1] == k.failsAt
}

// Contains reports whether err is an error of Unmarshal at this field or in one of its parts.
func (k FieldKind) Contains(err error) bool {
	return slices.Contains(k.outline.pathsTo(err), k.failsAt)
}

// pathsTo returns the Go paths that lead to the place of an error, beginning with that of the row.
func (o *outline) pathsTo(err error) []string {
	if err == nil {
		return nil
	}
	paths := []string{""}
	failed, ok := errors.AsType[*fieldError](err)
	if !ok {
		return paths
	}
	outer := ""
	for _, step := range slices.Backward(failed.steps) {
		path := joinPath(outer, step)
		outer, ok = o.describedAt[path]
		if !ok {
			return append(paths, restPath)
		}
		if outer != path {
			paths = append(paths, outer)
		}
		paths = append(paths, path)
	}
	return paths
}
