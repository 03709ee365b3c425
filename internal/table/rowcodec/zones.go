package rowcodec

import (
	"reflect"
	"time"
)

// zoneWalk visits the times in an addressable value.
type zoneWalk struct {
	// zone returns the location to move a time to, or nil to leave it.
	zone func(time.Time) *time.Location
	// custom, if set, is called instead for a value that its own methods decode.
	custom func(*plan, reflect.Value) bool
	depth  int
	seen   map[visit]bool
}

type visit struct {
	plan    *plan
	address uintptr
}

// walk reports whether it changed a time. It writes nothing otherwise.
func (w *zoneWalk) walk(p *plan, v reflect.Value) bool {
	switch {
	case p == nil, p.traits&(hasTime|hasInterface) == 0:
		return false // The type can't hold a time.
	case nilable(p.typ) && (v.IsNil() || w.revisits(p, v)):
		return false // There is no value, or a cycle has led back to it.
	}
	if p.form == formCustom && w.custom != nil {
		return w.custom(p, v)
	}
	if p.typ == timeType || (p.opaque && isTime(p.typ)) {
		at := timeIn(v)
		zone := w.zone(*at)
		if zone != nil {
			*at = at.In(zone)
		}
		return zone != nil
	}
	w.depth++
	changed := w.parts(p, v)
	w.depth--
	return changed
}

// revisits detects cycles, which unmarshaling methods can build. Shallow values don't pay for it.
func (w *zoneWalk) revisits(p *plan, v reflect.Value) bool {
	const shallow = 6
	if w.depth < shallow || v.Kind() == reflect.Interface {
		return false
	}
	if w.seen == nil {
		w.seen = map[visit]bool{}
	}
	here := visit{p, v.Pointer()}
	seen := w.seen[here]
	w.seen[here] = true
	return seen
}

func (w *zoneWalk) parts(p *plan, v reflect.Value) (changed bool) {
	switch v.Kind() {
	case reflect.Pointer:
		return w.walk(p.elem, v.Elem())
	case reflect.Interface:
		held := planFor(v.Elem().Type(), p.format)
		if held.traits&(hasTime|hasInterface) == 0 {
			return false
		}
		if value := copyOf(v.Elem()); w.walk(held, value) {
			v.Set(value)
			return true
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			changed = w.walk(p.elem, v.Index(i)) || changed
		}
	case reflect.Map:
		return w.pairs(p, v)
	case reflect.Struct:
		for _, f := range p.members {
			if f.plan.traits&(hasTime|hasInterface) != 0 {
				changed = w.walk(f.plan, f.of(v)) || changed
			}
		}
		if w.custom == nil {
			for _, f := range p.private {
				changed = w.walk(f.plan, f.of(v)) || changed
			}
		}
	}
	return changed
}

func (w *zoneWalk) pairs(p *plan, v reflect.Value) bool {
	type move struct{ oldKey, key, elem reflect.Value }
	var moves []move
	key := p.key.zero()
	elem := p.elem.zero()
	for iter := v.MapRange(); iter.Next(); {
		key.SetIterKey(iter)
		elem.SetIterValue(iter)
		keyChanged := w.walk(p.key, key)
		if w.walk(p.elem, elem) || keyChanged {
			moves = append(moves, move{iter.Key(), copyOf(key), copyOf(elem)})
		}
	}
	for _, m := range moves {
		v.SetMapIndex(m.oldKey, reflect.Value{})
		v.SetMapIndex(m.key, m.elem)
	}
	return len(moves) > 0
}

func inUTC(time.Time) *time.Location { return time.UTC }

// fixedZone returns a location with the offset of at, and no rules.
func fixedZone(at time.Time) *time.Location {
	if _, offset := at.Zone(); offset != 0 {
		return time.FixedZone("", offset)
	}
	return time.UTC
}

// detachJSON takes the times in a decoded value out of the machine's zone. They keep their offsets.
func detachJSON(p *plan, v reflect.Value) {
	w := zoneWalk{zone: fixedZone, custom: detachCustom}
	w.walk(p, v)
}

// undecided marks the times that detachCustom has taken out of time.Local.
var undecided = time.FixedZone("UTC", 0)

// detachCustom takes the times that a library or a method decoded out of the machine's zone, and reports whether
// there were any. They keep their offsets if the encoding has them, and are in UTC otherwise.
func detachCustom(p *plan, v reflect.Value) bool {
	move := func(from *time.Location, to func(time.Time) *time.Location) bool {
		w := zoneWalk{zone: func(at time.Time) *time.Location {
			if at.Location() == from {
				return to(at)
			}
			return nil
		}}
		return w.walk(p, v)
	}
	if p.inherits != nil {
		w := zoneWalk{zone: inUTC}
		return w.walk(p, v)
	}
	found := false
	move(time.Local, func(time.Time) *time.Location {
		found = true
		return nil
	})
	if !found {
		return false
	}
	before := encodingOf(p, v)
	move(time.Local, func(time.Time) *time.Location { return undecided })
	if sameEncoding(p.typ, before, encodingOf(p, v)) {
		return move(undecided, inUTC)
	}
	return move(undecided, func(at time.Time) *time.Location { return fixedZone(at.Local()) })
}

// MoveTimes moves the times in a decoded value, at pointer, to zone. It leaves zero times, and those that would
// then be encoded differently, so that writing the value back changes neither the row nor its index entries.
func (c *Codec) MoveTimes(pointer any, zone *time.Location) {
	always := func(at time.Time) *time.Location {
		if at.IsZero() {
			return nil
		}
		return zone
	}
	ifSameOffset := func(at time.Time) *time.Location {
		_, stored := at.Zone()
		if _, offset := at.In(zone).Zone(); offset != stored {
			return nil
		}
		return always(at)
	}
	w := zoneWalk{zone: always, custom: func(p *plan, v reflect.Value) bool {
		return moveCustom(p, v, always) || moveCustom(p, v, ifSameOffset)
	}}
	if c.format == jsonFormat {
		w.zone = ifSameOffset
	}
	w.walk(c.plan(), reflect.ValueOf(pointer).Elem())
}

// moveCustom moves the times in v if its methods then write the same, and reports whether it did.
func moveCustom(p *plan, v reflect.Value, zone func(time.Time) *time.Location) bool {
	before := encodingOf(p, v)
	trial := p.zero()
	if _, err := p.decode(before, trial); err != nil {
		return false
	}
	move := func(v reflect.Value) bool { return (&zoneWalk{zone: zone}).walk(p, v) }
	return move(trial) && sameEncoding(p.typ, before, encodingOf(p, trial)) && move(v)
}

// hasOddOffset reports whether a time in v has seconds in its offset, which RFC 3339 drops.
func hasOddOffset(p *plan, v reflect.Value) (found bool) {
	w := zoneWalk{
		zone: func(at time.Time) *time.Location {
			_, offset := at.Zone()
			found = found || offset%60 != 0
			return nil
		},
		custom: func(*plan, reflect.Value) bool { return false },
	}
	w.walk(p, v)
	return found
}
