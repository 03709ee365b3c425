package monitor

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// startup follows a node until it is ready for the first time. It is safe for concurrent use.
type startup struct {
	mu   sync.Mutex
	over bool
	// step describes what the node waits for, and since is when that last changed.
	step  string
	since time.Time
}

// begin starts to follow a new node.
func (s *startup) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = false
	s.since = time.Now()
}

// observe notes the node's findings. It is progress if other checks fail than before, or if a copy has advanced.
func (s *startup) observe(found []Finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over {
		return
	}
	var step strings.Builder
	for i := range found {
		if f := &found[i]; f.Level != Warning {
			fmt.Fprintln(&step, f.Name, f.Group, f.copied)
		}
	}
	s.over = step.Len() == 0
	if step.String() != s.step {
		s.step = step.String()
		s.since = time.Now()
	}
}

// withholdLastResort removes the last resorts from texts while the node starts and makes progress.
func (s *startup) withholdLastResort(texts ...*string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over || time.Since(s.since) >= fault.LastResortDelay {
		return
	}
	for _, text := range texts {
		*text = fault.WithoutLastResort(*text)
	}
}
