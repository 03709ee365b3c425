package standby

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

// Campaign is a capability, not an operation. If a system lists it, its clusters in the shape
// load.ThreeProcessesRemote are Clusters.
const Campaign load.Kind = "campaign"

// Cluster is a load.Cluster with a candidate in each node's process.
type Cluster interface {
	load.Operator
	// Campaign starts a node's candidate unless it runs, and returns its terms since the process began.
	Campaign(ctx context.Context, node int) ([]Term, error)
	// LastIndex returns the highest index of a log entry that a node has applied.
	LastIndex(ctx context.Context) (uint64, error)
}

// Term is one call of a candidate's function.
type Term struct {
	Token uint64
	// Began is by the wall clock, which the processes share.
	Began time.Time
	Ended bool
}

// Election campaigns until ctx is done, and calls lead each time that it is elected. lead returns when its context
// is done.
type Election func(ctx context.Context, lead func(ctx context.Context, token uint64)) error

// Candidate runs an Election and records its terms. The zero value has not started. Call its methods from one
// goroutine.
type Candidate struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex
	terms []Term
	err   error // why the election has returned
}

// Answer starts the election at its first call. It returns the terms so far as a line for ParseTerms.
func (c *Candidate) Answer(election Election) string {
	if c.cancel == nil {
		ctx, cancel := context.WithCancel(context.Background())
		c.cancel = cancel
		c.running.Go(func() {
			err := election(ctx, c.lead)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.err = err
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return strconv.Quote(c.err.Error())
	}
	text, _ := json.Marshal(c.terms) // It fails only after the year 9999.
	return string(text)
}

func (c *Candidate) lead(ctx context.Context, token uint64) {
	c.mu.Lock()
	i := len(c.terms)
	c.terms = append(c.terms, Term{Token: token, Began: time.Now()})
	c.mu.Unlock()
	<-ctx.Done()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.terms[i].Ended = true
}

// Stop ends the election, if it has started, and waits for it.
func (c *Candidate) Stop() {
	if c.cancel != nil {
		c.cancel()
	}
	c.running.Wait()
}

// ParseTerms returns the terms in a result of Candidate.Answer, or an error if the election has failed.
func ParseTerms(answer string) (terms []Term, _ error) {
	if json.Unmarshal([]byte(answer), &terms) != nil {
		return nil, fmt.Errorf("standby: expected a candidate's terms, found %s", answer)
	}
	return terms, nil
}
