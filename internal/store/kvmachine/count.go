package kvmachine

import "github.com/ledgerkv/ledgerkv/statemachine"

// partCounter is a view or batch that can count keys without reading each, as those of both engines can.
type partCounter interface {
	// CountPart counts the first keys in [from, to), with a bounded amount of work. The keys from rest on remain to
	// be counted, unless rest is nil.
	CountPart(from, to []byte) (count int, rest []byte, err error)
}

func (s *applier) counter() (partCounter, bool) {
	c, ok := s.batch.(partCounter)
	return c, ok
}

func (r *txnReader) counter() (partCounter, bool) {
	c, ok := r.view.(partCounter)
	return c, ok
}

// partKeys is the most keys that an engine reads for one part of a count.
const partKeys = 4096

// countUpTo returns the number of keys in [from, to), or most if there are more. REQUIRES: most is positive.
func countUpTo(s state, from, to []byte, most int) (int, error) {
	counter, ok := s.counter()
	// A transaction is charged for at most that many visits, so it must not make the engine read far more keys.
	if !ok || most < partKeys {
		count := 0
		err := s.scan(from, to, func(statemachine.Item) bool {
			count++
			return count < most
		})
		return count, err
	}
	for count := 0; ; {
		part, rest, err := counter.CountPart(from, to)
		count += part
		if err != nil || rest == nil || count >= most {
			return min(count, most), err
		}
		from = rest
	}
}
