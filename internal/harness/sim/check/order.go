package check

import "slices"

// stamped is an operation with its position in a total order: a revision, or an index of the log.
type stamped struct {
	op       OpID
	from, to Moment
	at       uint64
	// after is set if the operation must come after everything that ended before it began.
	// Otherwise it only constrains later operations.
	after bool
	// first is set if it is the first at its position, so that anything that ended before it began
	// has a lower one.
	first bool
}

// findOrderViolation finds an operation whose position is too low for an operation that had ended before it
// began. Of several, it returns the one that began first. ok is true if there is none.
func findOrderViolation(stamps []stamped) (earlier, later *stamped, ok bool) {
	byEnd := make([]*stamped, len(stamps))
	byBegin := make([]*stamped, 0, len(stamps))
	for i := range stamps {
		byEnd[i] = &stamps[i]
		if stamps[i].after {
			byBegin = append(byBegin, &stamps[i])
		}
	}
	slices.SortStableFunc(byEnd, func(a, b *stamped) int { return a.to.compare(b.to) })
	slices.SortStableFunc(byBegin, func(a, b *stamped) int { return a.from.compare(b.from) })
	var highest *stamped
	ended := 0
	for _, s := range byBegin {
		for ended < len(byEnd) && byEnd[ended].to.Before(s.from) {
			if highest == nil || byEnd[ended].at > highest.at {
				highest = byEnd[ended]
			}
			ended++
		}
		if highest != nil && (highest.at > s.at || (highest.at == s.at && s.first)) {
			return highest, s, false
		}
	}
	return nil, nil, true
}
