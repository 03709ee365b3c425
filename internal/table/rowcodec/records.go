package rowcodec

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// These records have sorted paths, and stand in a catalog beside those of Kinds. They are no part of Kinds because
// that identifies a version, which must stay the same when a program only upgrades this library.
const (
	// sealedRecord has the fields, private ones included, of the types that their own methods store. A put is refused
	// only for these, and not for a field that a table had lost before there was this record.
	sealedRecord = "# sealed"
	// writtenRecord has the names under which those methods store fields.
	writtenRecord = "# written"
	// pointersRecord has the pointer fields in the elements of lists, where a zero is a value.
	pointersRecord = "# pointers"
)

// IsRecord reports whether a path is the name of one of these records.
func IsRecord(path string) bool {
	return path == sealedRecord || path == writtenRecord || path == pointersRecord
}

// survey has what Kinds omits about T.
type survey struct {
	records Recorded
	// sealed has the places of the types that their own methods store, the outer ones first.
	sealed []*place
	// removed has the paths that T declares as removed.
	removed []string
	// enclosed is the result of EnclosedPaths.
	enclosed []string
}

// Records returns the records of T, which the caller must not change. Like Class, it counts as a use of the codec.
func (c *Codec) Records() Recorded { return c.survey().records }

// With returns r with the paths of a result of Codec.Records. It is a copy if that has changed it.
func (r Recorded) With(records Recorded) (_ Recorded, changed bool) {
	for record, paths := range records {
		if !r.Lacks(record, paths) {
			continue
		}
		all := Recorded{}
		maps.Copy(all, r)
		all[record] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r[record], paths))))
		r = all
		changed = true
	}
	return r, changed
}

func (c *Codec) newSurvey() *survey {
	s := &survey{records: Recorded{}}
	for _, described := range c.Structs() {
		s.removed = append(s.removed, described.Removed...)
	}
	var private, written pathList
	_, places := c.outline()
	for _, at := range places[:min(len(places), maxKinds+1)] {
		isInner := s.outermost(at.Stored) != nil
		if at.plan.isSealed() {
			s.sealed = append(s.sealed, at)
		}
		if isInner && !strings.HasSuffix(at.Stored, "]") {
			s.add(sealedRecord, at.Stored)
		}
		if isInner || at.plan.isSealed() {
			private.addPrivate(at.plan, at.Stored)
		}
		if !isInner && at.plan.isSealed() {
			before := len(written.paths)
			written.addWritten(at.plan, at.Stored)
			s.enclosed = append(s.enclosed, at.plan.enclosed(written.paths[before:])...)
		}
		for _, f := range at.plan.fields {
			if f.plan.form == formPointer && strings.Contains(at.Stored, "[]") {
				s.add(pointersRecord, joinPath(at.Stored, "."+f.name))
			}
		}
	}
	s.add(sealedRecord, private.all()...)
	s.add(writtenRecord, written.all()...)
	for record, paths := range s.records {
		s.records[record] = slices.Compact(slices.Sorted(slices.Values(paths)))
	}
	return s
}

func (s *survey) add(record string, paths ...string) {
	if len(paths) > 0 {
		s.records[record] = append(s.records[record], paths...)
	}
}

// isSealed reports whether p has fields, or elements with fields, that its own methods store.
func (p *plan) isSealed() bool {
	return (p.isCustomStruct() && !isTime(p.typ)) || p.isCustomContainer() || (p.privateKey == jsonKey && !p.asArray)
}

// isIn reports whether path leads to a part of the value at outer.
func isIn(path, outer string) bool {
	rest, ok := strings.CutPrefix(path, outer)
	return ok && rest != "" && (outer == "" || rest[0] == '.' || rest[0] == '[')
}

// outermost returns the first sealed place that has a path in it, or nil.
func (s *survey) outermost(path string) *place {
	for _, at := range s.sealed {
		if isIn(path, at.Stored) {
			return at
		}
	}
	return nil
}

// lacked returns the paths of a record that T neither has nor declares as removed.
func (s *survey) lacked(recorded Recorded, record string) (paths []string) {
	for _, path := range recorded[record] {
		_, has := slices.BinarySearch(s.records[record], path)
		removes := func(removed string) bool { return path == removed || isIn(path, removed) }
		if !has && !slices.ContainsFunc(s.removed, removes) {
			paths = append(paths, path)
		}
	}
	return paths
}

// mayLack reports whether a sealed type in T may lack a field of another version, even one that it declares as removed.
func (s *survey) mayLack(recorded Recorded) bool {
	return s.records.Lacks(sealedRecord, recorded[sealedRecord]) ||
		s.records.Lacks(writtenRecord, recorded[writtenRecord])
}

// lackingTypes returns the sealed types in T that lack a field of another version, each with the path of such a field.
func (s *survey) lackingTypes(recorded Recorded) (types map[reflect.Type]string) {
	for _, path := range append(s.lacked(recorded, writtenRecord), s.lacked(recorded, sealedRecord)...) {
		for _, at := range s.sealed {
			if !isIn(path, at.Stored) {
				continue
			}
			if types == nil {
				types = map[reflect.Type]string{}
			}
			types[at.plan.typ] = path
		}
	}
	return types
}

// CheckWritten fails if the methods of a type in T both write a name that is not recorded, and no longer write one that
// is. No tag of the format shows such a rename. mayBeOld reports whether a path that is not recorded may yet not be new.
func (c *Codec) CheckWritten(recorded Recorded, mayBeOld func(path string) bool) error {
	if len(recorded[writtenRecord]) == 0 {
		return nil
	}
	s := c.survey()
	for _, dropped := range s.lacked(recorded, writtenRecord) {
		at := s.outermost(dropped)
		for _, added := range s.records[writtenRecord] {
			isNew := !slices.Contains(recorded[writtenRecord], added) && !mayBeOld(added)
			if !isNew || at == nil || !isIn(added, at.Stored) {
				continue
			}
			return fmt.Errorf("the marshaling methods of %v lack the stored field %q and have the new field %q; "+
				"if you renamed it, keep the name that they write; if you removed it, or they still read it, %s",
				at.plan.typ, dropped, added, removalOf(dropped))
		}
	}
	return nil
}

func removalOf(path string) string {
	return fmt.Sprintf("add the field _ struct{} `table:%q` to the outermost struct", removedOption+path)
}

// pathList collects up to maxKinds paths.
type pathList struct {
	paths []string
	// outer has the types that are being visited.
	outer []reflect.Type
}

// all returns no paths if there are too many, because a new field would push another out.
func (l *pathList) all() []string {
	if len(l.paths) > maxKinds {
		return nil
	}
	return l.paths
}

// visit calls add, unless t is within itself or the list is full.
func (l *pathList) visit(t reflect.Type, add func()) {
	if len(l.paths) > maxKinds || slices.Contains(l.outer, t) {
		return
	}
	l.outer = append(l.outer, t)
	add()
	l.outer = l.outer[:len(l.outer)-1]
}

func (l *pathList) add(outer, name string) string {
	l.paths = append(l.paths, joinPath(outer, "."+name))
	return l.paths[len(l.paths)-1]
}

// addPrivate adds the fields of the struct p that Kinds omits, although methods can store them.
func (l *pathList) addPrivate(p *plan, path string) {
	if p.typ.Kind() != reflect.Struct || isTime(p.typ) {
		return
	}
	l.visit(p.typ, func() {
		for sf := range p.typ.Fields() {
			switch {
			case holdsNoData(sf):
			case !p.format.isPublic(sf), p.format.excludes(sf):
				l.addFields(sf.Type, l.add(path, sf.Name), p.typ.PkgPath())
			case sf.Anonymous:
				l.addPrivate(p.held(indirect(sf.Type)), path)
			}
		}
	})
}

// addFields adds all fields in t, as far as they belong to a package. Another's may be those of a logger or a client.
func (l *pathList) addFields(t reflect.Type, path, pkg string) {
	l.visit(t, func() {
		switch t.Kind() {
		case reflect.Pointer:
			l.addFields(t.Elem(), path, pkg)
		case reflect.Slice, reflect.Array, reflect.Map:
			l.addFields(t.Elem(), path+"[]", pkg)
		case reflect.Struct:
			for sf := range t.Fields() {
				if !holdsNoData(sf) && (sf.IsExported() || t.PkgPath() == pkg || t.Name() == "") {
					l.addFields(sf.Type, l.add(path, sf.Name), pkg)
				}
			}
		}
	})
}

// addWritten adds the names under which the fields in p are stored. If methods write a map, those are its keys for
// the zero value, and the optional fields. Otherwise they are the Go names, as in package gob.
func (l *pathList) addWritten(p *plan, path string) {
	p = p.indirect()
	if !p.isSealed() {
		l.addNames(p, path, func(f *field) string { return f.name }, l.addWritten)
		return
	}
	data := encodingOf(p, p.zero())
	if data == nil {
		l.addGoNames(p, path)
		return
	}
	inner, written := p.content(p.format.parse(data))
	if written.shape != shapeMap {
		l.addGoNames(p, path)
		return
	}
	for _, child := range written.children {
		l.add(path, child.name)
	}
	keys := byKey(written)
	nameOf := func(f *field) string {
		if keys[f.name] == nil && !f.isOptional() {
			return ""
		}
		return f.name
	}
	l.addNames(inner, path, nameOf, l.addWritten)
}

func (l *pathList) addGoNames(p *plan, path string) {
	l.addNames(p.indirect(), path, func(f *field) string { return f.goName }, l.addGoNames)
}

// addNames adds the fields for which nameOf is not empty, and calls next for those and for the elements.
func (l *pathList) addNames(p *plan, path string, nameOf func(*field) string, next func(*plan, string)) {
	l.visit(p.typ, func() {
		if p.elem != nil {
			next(p.elem, joinPath(path, "[]"))
		}
		for _, f := range p.fields {
			if name := nameOf(f); name != "" {
				next(f.plan, l.add(path, name))
			}
		}
	})
}
