package rafttest

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// clusterCommands returns the commands that apply to the whole cluster.
func (s *scriptRunner) clusterCommands() map[string]func(arguments) error {
	return map[string]func(arguments) error{
		"settle": func(a arguments) error { return s.settle(a.has("trace")) },
		"tick":   s.tickSome,
		"run": func(a arguments) error {
			d, err := duration(a)
			if err != nil {
				return err
			}
			return s.tick(d, s.replicas, func() error { return s.settle(false) })
		},
		"jump": s.jump,
		"cut":  s.cutLinks,
		"heal": func(arguments) error { clear(s.cut); return nil },
		"status": func(a arguments) error {
			for _, r := range s.replicas {
				if len(a.plain) == 0 || a.has(string(r.id)) {
					s.status(r)
				}
			}
			return nil
		},
	}
}

func duration(a arguments) (time.Duration, error) {
	if len(a.plain) == 0 {
		return 0, fmt.Errorf("it needs a duration")
	}
	return time.ParseDuration(a.plain[0])
}

// namedReplicas returns the replicas that are named after a command's duration, or all if none is.
func (s *scriptRunner) namedReplicas(a arguments) []*replica {
	var some []*replica
	for _, r := range s.replicas {
		if len(a.plain) == 1 || a.has(string(r.id)) {
			some = append(some, r)
		}
	}
	return some
}

func (s *scriptRunner) tickSome(a arguments) error {
	d, err := duration(a)
	if err != nil {
		return err
	}
	return s.tick(d, s.namedReplicas(a), func() error { return nil })
}

// jump lets a long time pass between two ticks.
func (s *scriptRunner) jump(a arguments) error {
	d, err := duration(a)
	if err != nil {
		return err
	}
	for _, r := range s.namedReplicas(a) {
		r.clock = r.clock.Add(d)
		if r.core != nil {
			r.core.Tick(r.clock)
		}
	}
	return nil
}

func (s *scriptRunner) cutLinks(a arguments) error {
	for _, what := range a.plain {
		if from, to, ok := strings.Cut(what, "->"); ok {
			s.cut[link{raft.NodeID(from), raft.NodeID(to)}] = true
			continue
		}
		for _, r := range s.replicas {
			s.cut[link{raft.NodeID(what), r.id}], s.cut[link{r.id, raft.NodeID(what)}] = true, true
		}
	}
	return nil
}

func (s *scriptRunner) status(r *replica) {
	if r.core == nil {
		s.print("%s: down", r.id)
		return
	}
	st := r.core.Status()
	extra := ""
	for i, so := range []bool{st.Stalled, st.Full, st.Quiet, st.Removed} {
		if so {
			extra += []string{" stalled", " full", " quiet", " removed"}[i]
		}
	}
	if st.Installing.Index != 0 {
		extra += fmt.Sprintf(" installing=%s", st.Installing)
	}
	if st.StepDown != "" {
		extra += fmt.Sprintf(" (last stepped down: %s)", st.StepDown)
	}
	s.print("%s: %s term=%d vote=%s leader=%s base=%s last=%s synced=%d commit=%d applied=%d%s",
		r.id, st.Role, st.State.Term,
		st.State.Vote, st.Leader, st.Base, st.Last, st.Synced, st.Commit, st.Applied, extra)
}

// packetCommands returns the commands that apply to packets in flight.
func (s *scriptRunner) packetCommands() map[string]func(arguments) error {
	return map[string]func(arguments) error{
		"deliver": func(a arguments) error {
			return s.packets(a,
				func(i int) error { p := s.remove(i); s.show(&p, s.lost(&p)); return s.deliverPacket(p) })
		},
		"drop": func(a arguments) error {
			return s.packets(a, func(i int) error { p := s.remove(i); s.show(&p, true); return s.arrive(p, true) })
		},
		"repeat": func(a arguments) error {
			return s.packets(a, func(i int) error {
				p := s.remove(i)
				s.network = append(s.network, p)
				s.show(&p, s.lost(&p))
				return s.deliverPacket(p)
			})
		},
		"network": func(arguments) error {
			for i := range s.network {
				s.show(&s.network[i], s.lost(&s.network[i]))
			}
			return nil
		},
	}
}

// deliverPacket delivers a packet. An error from the core is printed as output.
func (s *scriptRunner) deliverPacket(p packet) error {
	if err := s.arrive(p, false); err != nil {
		s.print("  %v", err)
	}
	return nil
}

// packets calls fn with the index of each packet in flight that matches the arguments.
func (s *scriptRunner) packets(a arguments, fn func(i int) error) error {
	count := len(s.network)
	fits := func(p *packet) bool { return true }
	for _, word := range a.plain {
		before := fits
		if from, to, ok := strings.Cut(word, "->"); ok {
			fits = func(p *packet) bool { return before(p) && string(p.From) == from && string(p.To) == to }
		} else if n, err := strconv.Atoi(word); err == nil {
			count = n
		} else {
			fits = func(p *packet) bool { return before(p) && p.Type.String() == word }
		}
	}
	done := 0
	i := 0
	for left := len(s.network); left > 0 && done < count; left-- {
		if !fits(&s.network[i]) {
			i++
			continue
		}
		if err := fn(i); err != nil {
			return err
		}
		done++
	}
	if done == 0 {
		s.print("  nothing of that kind is under way")
	}
	return nil
}
