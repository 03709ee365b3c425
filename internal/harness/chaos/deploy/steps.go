package main

import "context"

// step is something that a deployer does to a service, or that happens to it.
type step struct {
	name string
	// replicas is how many run when the step begins. The drill adds or stops replicas to get there.
	replicas int
	// fault is set if requests may fail.
	fault bool
	run   func(context.Context, *site) error
}

var steps = []step{
	{name: "scale-up", replicas: 3, run: func(ctx context.Context, s *site) error { return s.add(ctx, 7) }},
	{name: "scale-down", replicas: 10, run: func(ctx context.Context, s *site) error {
		return s.stop(ctx, s.oldest(7)...)
	}},
	{name: "start-first", replicas: 3, run: replaceStartFirst},
	{name: "stop-first", replicas: 3, run: replaceStopFirst},
	{name: "incompatible", replicas: 3, run: tryIncompatible},
	{name: "blue-green", replicas: 3, run: switchToGreen},
	{name: "move-in-turn", replicas: 3, run: moveInTurn},
	{name: "move-at-once", replicas: 3, run: func(ctx context.Context, s *site) error {
		return move(ctx, s, s.oldest(3)...)
	}},
	{name: "kill-voter", replicas: 6, fault: true, run: killLeader},
	{name: "lose-zone", replicas: 6, fault: true, run: loseZone},
}

// replaceStartFirst replaces each replica with one that has a new name, address and disk, and is ready first.
func replaceStartFirst(ctx context.Context, s *site) error {
	s.nextVersion()
	for _, old := range s.oldest(3) {
		if err := s.add(ctx, 1); err != nil {
			return err
		}
		if err := s.stop(ctx, old); err != nil {
			return err
		}
	}
	return nil
}

// replaceStopFirst is like replaceStartFirst, but a voter stops while there is no spare.
func replaceStopFirst(ctx context.Context, s *site) error {
	s.nextVersion()
	for _, old := range s.oldest(3) {
		if err := s.stop(ctx, old); err != nil {
			return err
		}
		if err := s.add(ctx, 1); err != nil {
			return err
		}
	}
	return nil
}

// switchToGreen starts a second set of replicas, and stops the first set at once.
func switchToGreen(ctx context.Context, s *site) error {
	s.nextVersion()
	if err := s.add(ctx, 3); err != nil {
		return err
	}
	return s.stop(ctx, s.oldest(3)...)
}

func moveInTurn(ctx context.Context, s *site) error {
	for _, old := range s.oldest(3) {
		if err := move(ctx, s, old); err != nil {
			return err
		}
	}
	return nil
}

// move stops replicas, and starts them with their disks on new addresses.
func move(ctx context.Context, s *site, replicas ...*replica) error {
	if err := s.stop(ctx, replicas...); err != nil {
		return err
	}
	for _, old := range replicas {
		if err := s.start(ctx, old.zone, old.disk); err != nil {
			return err
		}
	}
	return s.awaitReady(ctx)
}

// killLeader kills the voter whose loss costs the most.
func killLeader(ctx context.Context, s *site) error {
	leader, err := s.awaitVoters(ctx)
	if err != nil {
		return err
	}
	s.kill(leader)
	return nil
}

// loseZone silences all replicas in the leader's zone.
func loseZone(ctx context.Context, s *site) error {
	leader, err := s.awaitVoters(ctx)
	if err != nil {
		return err
	}
	lost := s.inZone(leader.zone)
	for _, r := range lost {
		if err := r.host.unplug(); err != nil {
			return err
		}
	}
	s.kill(lost...)
	return nil
}

// scaleTo returns a step that adds replicas, or stops the oldest, until n run.
func scaleTo(name string, n int) step {
	return step{name: name, run: func(ctx context.Context, s *site) error {
		if extra := len(s.running) - n; extra > 0 {
			return s.stop(ctx, s.oldest(extra)...)
		}
		return s.add(ctx, n-len(s.running))
	}}
}
