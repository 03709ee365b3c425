package ours

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
)

// share is a step with only the callers of one replica. It is passed to other processes as JSON.
type share struct {
	bank.Step
	Replica int
}

// RunStep implements bank.Bank. It deals out the callers to the replicas, beginning with the leader.
func (c *cluster) RunStep(ctx context.Context, step bank.Step) (bank.Result, error) {
	results := make([]bank.Result, len(c.seats))
	errs := make([]error, len(c.seats))
	var replicas sync.WaitGroup
	for i, seat := range c.seats {
		s := share{Step: step, Replica: i}
		s.Callers = step.Callers / len(c.seats)
		if i < step.Callers%len(c.seats) {
			s.Callers++
		}
		replicas.Go(func() { results[i], errs[i] = seat.runShare(ctx, s) })
	}
	replicas.Wait()
	if err := errors.Join(errs...); err != nil {
		return bank.Result{}, err
	}
	all := results[0]
	for _, r := range results[1:] {
		if err := all.Merge(r); err != nil {
			return bank.Result{}, err
		}
	}
	return all, nil
}

// runShare runs callers in the member's process.
func (s *memberSlot) runShare(ctx context.Context, part share) (r bank.Result, _ error) {
	if m := s.local.Load(); m != nil {
		return m.runShare(ctx, part)
	}
	text, err := json.Marshal(part)
	if err != nil {
		return r, err
	}
	answer, err := s.await(ctx, askShare+" "+string(text))
	if err != nil {
		return r, err
	}
	if json.Unmarshal([]byte(answer), &r) != nil {
		return r, fmt.Errorf("ours: expected a result from %s, found %s", s.spec.ID, answer)
	}
	return r, nil
}

func (m *member) runShare(ctx context.Context, s share) (bank.Result, error) {
	// Work would take a concurrency of 0 for its default.
	if s.Kind == bank.Drain && s.Callers > 0 {
		return drain(ctx, m.groups[0].store, s.Step)
	}
	return pay(ctx, m.groups[0].store, s)
}

// answerShare runs a share for the parent process, and returns the result as JSON.
func (p nodeProcess) answerShare(text string) (answer []byte, err error) {
	var s share
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return nil, err
	}
	if s.Profile != "" {
		var cpu bytes.Buffer
		if err := pprof.StartCPUProfile(&cpu); err != nil {
			return nil, err
		}
		defer func() {
			pprof.StopCPUProfile()
			err = errors.Join(err, os.WriteFile(s.Profile+"_"+p.spec.ID+".cpu", cpu.Bytes(), 0o644))
		}()
	}
	r, err := p.runShare(context.Background(), s)
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}
