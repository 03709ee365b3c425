package consumerkeys

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// These follow OfPeriodic in the keys of a periodic job. The tick holds only a time, and the plan the rest.
const (
	TickName = "tick"
	PlanName = "tick-plan"
)

// periodicKey captures the escaped stream, the job's name and the rest of a key.
var periodicKey = regexp.MustCompile(`^` + Prefix + `([^@]+)%periodic@([^/]+)/(.+)$`)

// Plan is the stored state of a periodic job.
type Plan struct {
	// ID is random. It keeps the idempotency keys of the job's ticks apart from those of the same job in another
	// cluster, and survives a restore.
	ID string `json:"id,omitempty"`
	// Mark is the value of TickName. No later tick was appended. It never decreases.
	Mark time.Time `json:"mark"`
	// After is the job's position. It is Mark, unless the job has moved back with the clocks.
	After time.Time `json:"after"`
	// Next follows After in the schedule of the plan's writer. It is zero if that has no further tick.
	Next time.Time `json:"next,omitzero"`
	// Last is the last tick that was appended, if any.
	Last time.Time `json:"last,omitzero"`
	// Gaps are the intervals before Mark that the job has passed over, in ascending order.
	Gaps []Gap `json:"gaps,omitempty"`
}

// Gap is an interval in which no tick was appended. It excludes both ends.
type Gap struct {
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
}

// GapAt returns the index of the gap that contains t, or -1.
func (p *Plan) GapAt(t time.Time) int {
	return slices.IndexFunc(p.Gaps, func(g Gap) bool { return t.After(g.From) && t.Before(g.To) })
}

// DecodePlan returns the state in a job's two keys. If release 0.5 has written the tick, Next is unknown and
// complete is false.
func DecodePlan(tick, plan model.Item) (_ Plan, complete bool, _ error) {
	var mark time.Time
	if mark.UnmarshalText(tick.Value) != nil {
		return Plan{}, false, fmt.Errorf("expected a time in key %.256q, found %.40q", tick.Key, tick.Value)
	}
	p := Plan{Mark: mark, After: mark}
	var stored Plan
	switch {
	case json.Unmarshal(plan.Value, &stored) != nil:
	case plan.ModRevision < tick.CreateRevision: // The job has begun again, and may have appended ticks in the gaps.
	case stored.Mark.Equal(mark):
		return stored, true, nil
	case stored.Mark.Before(mark):
		p.Gaps = stored.Gaps
	}
	if tick.Version > 1 { // The first write is the time of the first start.
		p.Last = mark
	}
	return p, false, nil
}

// PeriodicJob describes a periodic job. Err is set if its record is damaged.
type PeriodicJob struct {
	Stream, Name string
	Plan
	Err error
}

// PeriodicJobs returns the periodic jobs of a stream, or of all streams if stream is "".
func PeriodicJobs(ctx context.Context, store paging.Store, stream string) (all []PeriodicJob, _ error) {
	prefix := Prefix
	if stream != "" {
		if err := model.ValidateStream(stream); err != nil {
			return nil, err
		}
		prefix = strings.TrimSuffix(OfPeriodic(stream, ""), "/")
	}
	items := map[string]model.Item{}
	for item, err := range Scan(ctx, store, prefix) {
		if err != nil {
			return nil, err
		}
		parts := periodicKey.FindStringSubmatch(string(item.Key))
		if parts == nil {
			continue
		}
		items[string(item.Key)] = item
		if parts[3] == TickName {
			all = append(all, PeriodicJob{Stream: StreamName(parts[1]), Name: parts[2]})
		}
	}
	for i := range all {
		job := &all[i]
		keys := OfPeriodic(job.Stream, job.Name)
		job.Plan, _, job.Err = DecodePlan(items[keys+TickName], items[keys+PlanName])
	}
	return all, nil
}
