package rowcodec

import "slices"

const unmatched = -1

// matching pairs the elements of a list before and after an update.
type matching struct {
	before, after []*node
	// from has an index of before for each element of after, and taken marks those indexes.
	from  []int
	taken []bool
}

// matchElements returns, for each element of after, its index in before or unmatched. It takes linear time.
func matchElements(elem *plan, before, after []*node) []int {
	m := matching{
		before: before,
		after:  after,
		from:   slices.Repeat([]int{unmatched}, len(after)),
		taken:  make([]bool, len(before)),
	}
	m.unmoved()
	m.byContent()
	if elem.form == formStruct && len(elem.fields) > 0 {
		m.byFirstField(elem)
	}
	m.byPosition()
	return m.from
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

func (m *matching) byFirstField(elem *plan) {
	before := firstFields(elem, m.before)
	for id, to := range firstFields(elem, m.after) {
		if from := before[id]; len(from) == 1 && len(to) == 1 {
			m.pair(from[0], to[0])
		}
	}
}

// firstFields groups the indexes of structs by the hash of their first field.
func firstFields(elem *plan, structs []*node) map[uint64][]int {
	groups := map[uint64][]int{}
	for i, n := range structs {
		if len(n.children) > 0 && (n.shape == shapeList || n.children[0].name == elem.fields[0].name) {
			id := n.children[0].hash()
			groups[id] = append(groups[id], i)
		}
	}
	return groups
}

// byPosition matches the elements that lie between the same two matches, unless there are fewer than before.
func (m *matching) byPosition() {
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
				m.pair(oldStart+i, start+i)
			}
		}
		oldStart = oldEnd + 1
		start = end + 1
	}
}
