package rowcodec

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

const unmatched = -1

// matching pairs the elements of a list before and after an update.
type matching struct {
	before, after []*node
	// from has an index of before for each element of after, and taken marks those indexes.
	from  []int
	taken []bool
	// doubtful has the indexes of before whose elements may have been either changed or replaced.
	doubtful []int

	// The rest is set only for structs. key is the field that identifies an element: the one named ID, or
	// else the first. zero has the fields of the zero element.
	elem  *plan
	key   *field
	hasID bool
	zero  map[string]uint64
}

// matchElements returns, for each element of after, its index in before or unmatched. It also returns the
// indexes of before whose match can't be decided. It takes linear time.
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
	if elem.typ.Kind() != reflect.Struct || len(elem.fields) == 0 {
		m.doubtByPosition(func(_, _ int) bool { return true })
		return m.from, m.doubtful
	}
	m.describe(elem)
	m.byKey()
	m.doubtByPosition(m.isEdit)
	m.findDoubtful()
	return m.from, m.doubtful
}

func (m *matching) describe(elem *plan) {
	m.elem = elem
	if data := encodingOf(elem, elem.zero()); data != nil {
		m.zero = m.fieldsOf(elem.format.parse(data))
	}
	id := slices.IndexFunc(elem.fields, func(f *field) bool { return strings.EqualFold(f.goName, "ID") })
	m.hasID = id >= 0
	m.key = elem.fields[max(id, 0)]
}

// fieldsOf returns the hashes of an element's fields that are not zero.
func (m *matching) fieldsOf(n *node) map[string]uint64 {
	fields := map[string]uint64{}
	for i, child := range n.children {
		name := child.name
		switch f := m.elem.lookup(name); {
		case f != nil:
			name = f.name
		case n.shape == shapeList && i < len(m.elem.fields):
			name = m.elem.fields[i].name
		case n.shape == shapeList:
			name = strconv.Itoa(i)
		}
		if child.hash() != m.zero[name] {
			fields[name] = child.hash()
		}
	}
	return fields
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

// byKey matches the elements whose key is unique in both lists.
func (m *matching) byKey() {
	before := m.groupByKey(m.before)
	unchanged := slices.Clone(m.taken)
	mayBeAmount := !m.hasID && m.key.plan.form != formString
	for key, group := range m.groupByKey(m.after) {
		if len(group) != 1 || len(before[key]) != 1 {
			continue
		}
		from := before[key][0]
		to := group[0]
		moved := m.pair(from, to) && from != to
		// The element that was in this place may have been given the amount of another.
		if moved && mayBeAmount && to < len(m.before) && !unchanged[to] && m.isEdit(to, to) {
			m.doubtful = append(m.doubtful, from, to)
		}
	}
}

func (m *matching) groupByKey(elements []*node) map[uint64][]int {
	groups := map[uint64][]int{}
	for i, n := range elements {
		key := m.fieldsOf(n)[m.key.name]
		groups[key] = append(groups[key], i)
	}
	return groups
}

// isEdit reports whether two elements have the same key or, without an ID, differ in nothing else.
func (m *matching) isEdit(from, to int) bool {
	old := m.fieldsOf(m.before[from])
	now := m.fieldsOf(m.after[to])
	key := m.key.name
	if old[key] == now[key] {
		return true
	}
	if m.hasID && old[key] != 0 {
		return false
	}
	delete(old, key)
	delete(now, key)
	return maps.Equal(old, now)
}

// findDoubtful finds the removed elements that resemble an added one. They share their ID or, without one,
// a value that no remaining element had.
func (m *matching) findDoubtful() {
	type value struct {
		field string
		hash  uint64
	}
	added := map[value]bool{}
	for to, from := range m.from {
		if from == unmatched {
			for name, hash := range m.fieldsOf(m.after[to]) {
				added[value{name, hash}] = true
			}
		}
	}
	for from, taken := range m.taken {
		if taken {
			for name, hash := range m.fieldsOf(m.before[from]) {
				delete(added, value{name, hash})
			}
		}
	}
	for from, n := range m.before {
		fields := m.fieldsOf(n)
		identified := m.hasID && fields[m.key.name] != 0
		for name, hash := range fields {
			if added[value{name, hash}] && (!identified || name == m.key.name) {
				m.doubtful = append(m.doubtful, from)
				break
			}
		}
	}
}

// doubtByPosition finds the removed elements whose place a similar one has taken. It matches none of them, because
// a new element must not inherit the fields of the one that it replaces.
func (m *matching) doubtByPosition(similar func(from, to int) bool) {
	oldStart := 0
	start := 0
	for end := 0; end <= len(m.after); end++ {
		oldEnd := len(m.before)
		if end < len(m.after) {
			oldEnd = m.from[end]
		}
		if oldEnd == unmatched {
			continue
		}
		size := oldEnd - oldStart
		if size > 0 && size <= end-start && !slices.Contains(m.taken[oldStart:oldEnd], true) {
			for i := range size {
				if similar(oldStart+i, start+i) {
					m.doubtful = append(m.doubtful, oldStart+i)
				}
			}
		}
		oldStart = oldEnd + 1
		start = end + 1
	}
}
