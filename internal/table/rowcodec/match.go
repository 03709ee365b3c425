package rowcodec

import (
	"reflect"
	"slices"
	"strings"
)

const unmatched = -1

// matching pairs the elements of a list before and after an update.
type matching struct {
	before, after []*node
	// from has an index of before for each element of after, and taken marks those indexes.
	from  []int
	taken []bool
}

// matchElements returns, for each element of after, its index in before or unmatched. Elements match if they are
// unchanged or have the same ID. doubtful has the indexes of before that may have been either changed or replaced.
func matchElements(elem *plan, before, after []*node) (from, doubtful []int) {
	m := matching{
		before: before,
		after:  after,
		from:   slices.Repeat([]int{unmatched}, len(after)),
		taken:  make([]bool, len(before)),
	}
	m.unmoved()
	m.byContent()
	if !slices.Contains(m.from, unmatched) || !slices.Contains(m.taken, false) {
		return m.from, nil
	}
	old := decodeElements(elem, before)
	now := decodeElements(elem, after)
	m.byID(old, now)
	if elem.traits&hasDoubt != 0 {
		m.byValue(old, now)
	}
	return m.from, m.doubtful(old, now)
}

// element is a decoded element of a list.
type element struct {
	// value is a pointer, or nil if the element can't be decoded on its own.
	value any
	// id is the encoding of the identifying fields, or "" if there is no ID. assigned is set if it is not zero.
	id       string
	assigned bool
}

func decodeElements(p *plan, nodes []*node) []element {
	fields := p.idFields()
	elements := make([]element, len(nodes))
	for i, n := range nodes {
		v := p.zero()
		if _, err := p.decode(p.format.write(n), v); err == nil && string(n.raw) != p.format.null() {
			elements[i] = identify(fields, v)
		}
	}
	return elements
}

// idFields returns the fields that are tagged `table:"id"`, or else those named ID.
func (p *plan) idFields() []*field {
	var tagged, named []*field
	for _, f := range p.fields {
		if hasTableOption(p.typ.FieldByIndex(f.index), "id") {
			tagged = append(tagged, f)
		} else if strings.EqualFold(f.goName, "ID") {
			named = append(named, f)
		}
	}
	if tagged != nil {
		return tagged
	}
	return named
}

func identify(fields []*field, v reflect.Value) element {
	e := element{value: v.Addr().Interface()}
	numbered := false
	for _, f := range fields {
		if part := f.of(v); part.IsValid() {
			// A put stores an ID in its normal form, so all its spellings are one ID.
			e.id += string(storedForm(f.plan, part))
			e.assigned = e.assigned || !part.IsZero()
			numbered = numbered || part.CanInt() || part.CanUint()
		}
		e.id += ","
	}
	if !e.assigned && !numbered {
		e.id = "" // Numbers can start at 0, but an empty ID identifies nothing.
	}
	return e
}

// pair matches two elements if both are free, and reports whether they were.
func (m *matching) pair(from, to int) bool {
	if m.taken[from] || m.from[to] != unmatched {
		return false
	}
	m.from[to] = from
	m.taken[from] = true
	return true
}

// unmoved matches equal elements that kept their place, so that duplicates don't trade their unknown fields.
func (m *matching) unmoved() {
	pairEqual := func(from, to int) bool { return m.before[from].hash() == m.after[to].hash() && m.pair(from, to) }
	shorter := min(len(m.before), len(m.after))
	for i := range shorter {
		if !pairEqual(i, i) && len(m.before) != len(m.after) {
			break
		}
	}
	for i := range shorter {
		if !pairEqual(len(m.before)-1-i, len(m.after)-1-i) {
			break
		}
	}
}

func (m *matching) byContent() {
	free := map[uint64][]int{}
	for from, n := range m.before {
		if !m.taken[from] {
			free[n.hash()] = append(free[n.hash()], from)
		}
	}
	for to, n := range m.after {
		if queue := free[n.hash()]; len(queue) > 0 && m.pair(queue[0], to) {
			free[n.hash()] = queue[1:]
		}
	}
}

// byID matches the elements whose ID is unique in both lists.
func (m *matching) byID(old, now []element) {
	before := groupByID(old)
	for id, group := range groupByID(now) {
		if id != "" && len(group) == 1 && len(before[id]) == 1 {
			m.pair(before[id][0], group[0])
		}
	}
}

func groupByID(elements []element) map[string][]int {
	groups := map[string][]int{}
	for i, e := range elements {
		groups[e.id] = append(groups[e.id], i)
	}
	return groups
}

// byValue matches unchanged elements whose methods write other bytes each time, as those of a set or a cipher do.
func (m *matching) byValue(old, now []element) {
	before := groupByID(old)
	for to, e := range now {
		if m.from[to] != unmatched || e.value == nil {
			continue
		}
		for _, from := range before[e.id] {
			if !m.taken[from] && reflect.DeepEqual(old[from].value, e.value) {
				m.pair(from, to)
				break
			}
		}
	}
}

// doubtful returns the unmatched elements of old that may have become an unmatched element of now.
func (m *matching) doubtful(old, now []element) (found []int) {
	added := map[string]bool{}
	for to, from := range m.from {
		if from == unmatched {
			added[now[to].id] = true
		}
	}
	for from, e := range old {
		removed := len(added) == 0 || (e.assigned && !added[e.id])
		if !m.taken[from] && !removed {
			found = append(found, from)
		}
	}
	return found
}

// confusable returns the indexes of elements that differ only in unknown fields, if some of them were matched and
// others were not. Nothing tells which of them remain.
func confusable(stored, known []*node, matches []int) (found []int) {
	remaining := map[uint64]int{}
	for _, from := range matches {
		if from != unmatched {
			remaining[known[from].hash()]++
		}
	}
	groups := map[uint64][]int{}
	for i := range min(len(stored), len(known)) {
		groups[known[i].hash()] = append(groups[known[i].hash()], i)
	}
	for hash, group := range groups {
		differs := func(i int) bool { return stored[i].hash() != stored[group[0]].hash() }
		if 0 < remaining[hash] && remaining[hash] < len(group) && slices.ContainsFunc(group, differs) {
			found = append(found, group...)
		}
	}
	return found
}
