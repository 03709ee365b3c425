package rowcodec

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// layout is the stored fields of a struct. It follows the rules of the format's library.
type layout struct {
	// fields are in the order of writing, and byName has the fields that stored names decode into.
	fields  []*field
	byName  map[string]*field
	asArray bool
	// extra are embedded structs with only private content, for which the library writes nothing.
	extra []*field
	// lossy is set if a field may be dropped, for example because another has its name.
	lossy bool
	// hasInlinable is set if one of the fields is inlinable.
	hasInlinable bool
	// embeds are the fields that only Go 1.27 inlines in JSON.
	embeds []*field
}

func (l *layout) add(f *field) {
	l.fields = append(l.fields, f)
	l.hasInlinable = l.hasInlinable || f.inlinable
	l.bind(f.name, f)
}

func (l *layout) bind(name string, f *field) {
	l.lossy = l.lossy || l.byName[name] != nil
	l.byName[name] = f
}

// lookup returns the field that a stored name decodes into, or nil.
func (p *plan) lookup(name string) *field {
	if f := p.byName[name]; f != nil || p.format != jsonFormat {
		return f
	}
	for _, f := range p.fields {
		if strings.EqualFold(f.name, name) {
			return f
		}
	}
	return nil
}

// moveInto makes a field of an embedded struct relative to the struct that embeds it.
func (f *field) moveInto(embedded *field) {
	f.index = slices.Concat(embedded.index, f.index)
	f.behindPointer = f.behindPointer || embedded.plan.typ.Kind() == reflect.Pointer
}

// msgpackLayout returns the layout of t, which is inlined in the outer types.
func (b *planner) msgpackLayout(t reflect.Type, outer []reflect.Type) layout {
	l := layout{byName: map[string]*field{}}
	if sf, ok := t.FieldByName("_msgpack"); ok && len(sf.Index) == 1 {
		tag := parseTag(sf.Tag.Get("msgpack"))
		l.asArray = tag.has("as_array") || tag.has("asArray")
	}
	omitAll := false
	for sf := range t.Fields() {
		tag := parseTag(sf.Tag.Get("msgpack"))
		omitAll = omitAll || (sf.Name == "_msgpack" && tag.has("omitempty"))
		if tag.name == "-" || (!sf.IsExported() && !sf.Anonymous) {
			continue
		}
		f := &field{
			plan:      b.within(sf).plan(sf.Type),
			goName:    sf.Name,
			name:      cmp.Or(tag.name, sf.Name),
			alias:     tag.options["alias"],
			index:     sf.Index,
			omitEmpty: omitAll || tag.has("omitempty"),
			intern:    tag.has("intern"),
		}
		if sf.Anonymous && !tag.has("noinline") && b.within(sf).inline(&l, f, tag.has("inline"), append(outer, t)) {
			l.bind(f.name, f)
			continue
		}
		l.add(f)
		if f.alias != "" {
			l.bind(f.alias, f)
		}
	}
	l.resolveAliases()
	return l
}

// addExtra stores each extra field under its name, if that is free. An array has no room for them.
func (l *layout) addExtra() {
	for _, f := range l.extra {
		if owner := l.byName[f.name]; l.asArray || (owner != nil && owner != f) {
			l.lossy = true
			continue
		}
		f.omitEmpty = true
		f.alias = ""
		l.fields = append(l.fields, f)
		l.byName[f.name] = f
	}
}

// resolveAliases binds the aliases of inlined fields, and drops those that name another field.
func (l *layout) resolveAliases() {
	for _, f := range l.fields {
		if f.alias == "" {
			continue
		}
		if l.byName[f.alias] == nil {
			l.bind(f.alias, f)
		}
		if l.byName[f.alias] != f || slices.ContainsFunc(l.fields, func(g *field) bool { return g.name == f.alias }) {
			f.alias = ""
		}
	}
}

// inline adds the fields of an embedded struct to l, and reports whether it did.
func (b *planner) inline(l *layout, embedded *field, forced bool, outer []reflect.Type) bool {
	t := indirect(embedded.plan.typ)
	if t.Kind() != reflect.Struct || slices.Contains(outer, t) {
		return false
	}
	p := b.plan(t)
	inner := b.msgpackLayout(t, outer)
	shadowed := func(f *field) bool { return l.byName[f.name] != nil }
	if !forced && slices.ContainsFunc(inner.fields, shadowed) {
		return false
	}
	if !forced && (p.form != formStruct || p.inherits != nil) {
		embedded.inlinable = len(inner.fields) > 0 && !embedsItself(t, nil)
		return false
	}
	for _, f := range inner.extra {
		f.moveInto(embedded)
		l.extra = append(l.extra, f)
	}
	if p.privateKey != "" && len(inner.fields)+len(inner.extra) == 0 {
		l.extra = append(l.extra, embedded)
		return true
	}
	private := len(inner.fields) == 0 && hasPrivateField(t) && !isLock(t) &&
		msgpackFormat.isPublic(outer[len(outer)-1].Field(embedded.index[0]))
	l.lossy = l.lossy || inner.lossy || private || p.form != formStruct
	for _, f := range inner.fields {
		if forced && shadowed(f) {
			l.lossy = true
			continue
		}
		f.moveInto(embedded)
		l.add(f)
	}
	return true
}

// jsonCandidate is a field that competes for its name. The lowest rank wins, and a tie drops the name.
type jsonCandidate struct {
	*field
	rank int
}

func (b *planner) jsonLayout(t reflect.Type) layout {
	l := layout{byName: map[string]*field{}}
	candidates := b.jsonCandidates(&l, t, nil)
	for _, c := range candidates {
		beats := func(d jsonCandidate) bool { return d != c && d.name == c.name && d.rank <= c.rank }
		if slices.ContainsFunc(candidates, beats) {
			l.lossy = true
		} else {
			l.add(c.field)
		}
	}
	for _, f := range l.fields {
		if f.secondName != "" && l.byName[f.secondName] == nil {
			l.bind(f.secondName, f)
		}
		if f.hasEmbedOption {
			l.addEmbed(f)
		}
	}
	return l
}

func (b *planner) jsonCandidates(l *layout, t reflect.Type, outer []reflect.Type) (found []jsonCandidate) {
	if slices.Contains(outer, t) {
		l.lossy = true
		return nil
	}
	for sf := range t.Fields() {
		base := indirect(sf.Type)
		embedsStruct := sf.Anonymous && base.Kind() == reflect.Struct
		if jsonFormat.excludes(sf) || (!sf.IsExported() && !embedsStruct) {
			continue
		}
		name, options, _ := strings.Cut(sf.Tag.Get("json"), ",")
		var secondName string
		if strings.ContainsFunc(name, invalidInJSONTag) {
			secondName = laterJSONName(name)
			l.lossy = true // Another field may have that name.
			name = ""
		}
		f := &field{plan: b.within(sf).plan(sf.Type), goName: sf.Name, name: cmp.Or(name, sf.Name), index: sf.Index}
		f.omitEmpty = strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero")
		f.quoted = slices.Contains(strings.Split(options, ","), "string") && scalarTypes[base.Kind()] != nil
		asksIsZero := strings.Contains(options, "omitzero") && sf.Type != timeType &&
			reflect.PointerTo(base).Implements(reflect.TypeFor[zeroer]())
		unexportedPointer := !sf.IsExported() && base != sf.Type
		embedsTime := embedsStruct && base == timeType
		f.secondName = secondName
		f.hasEmbedOption = name == "" && secondName == "" && slices.Contains(strings.Split(options, ","), "embed")
		l.lossy = l.lossy || asksIsZero || unexportedPointer || embedsTime || f.hasEmbedOption
		switch {
		case name != "":
			found = append(found, jsonCandidate{f, 2 * len(outer)})
		case !embedsStruct:
			found = append(found, jsonCandidate{f, 2*len(outer) + 1})
		default:
			for _, c := range b.within(sf).jsonCandidates(l, base, append(outer, t)) {
				c.moveInto(f)
				found = append(found, c)
			}
		}
	}
	return found
}

// laterJSONName returns the name that Go 1.27 takes from a tag. If that has a quote, it is the leading identifier.
func laterJSONName(name string) string {
	if !strings.ContainsAny(name, "\\'\"`") {
		return name
	}
	endsIdentifier := func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsNumber(r) }
	return name[:strings.IndexFunc(name, endsIdentifier)]
}

func invalidInJSONTag(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", r)
}
