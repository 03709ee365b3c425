package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"
)

// refusedStatus is the service's exit status after both Prepare and a put have failed with ErrEncodingMismatch.
const refusedStatus = 3

// tryIncompatible starts a replica whose schema can't read the rows. It must end without having written anything.
func tryIncompatible(ctx context.Context, s *site) error {
	var before, after string
	witness := s.running[0]
	if err := witness.call(ctx, "GET", "/parcels/catalog", &before); err != nil {
		return err
	}
	r, err := s.boot(zones[0], "", incompatibleSchema)
	if err != nil {
		return err
	}
	if err := awaitRefusal(ctx, r); err != nil {
		return err
	}
	s.log.Printf("%v was refused", r)
	if err := witness.call(ctx, "GET", "/parcels/catalog", &after); err != nil {
		return err
	}
	if after != before {
		return fmt.Errorf("%v was refused, but the table's catalog has changed from %q to %q", r, before, after)
	}
	return nil // The workload's check finds a row that it has written.
}

func awaitRefusal(ctx context.Context, r *replica) error {
	err := await(ctx, readyLimit, "the incompatible replica has not ended", func(ctx context.Context) error {
		probe, cancel := context.WithTimeout(ctx, time.Second) // Its address vanishes when it ends.
		defer cancel()
		if r.hasExited() || r.call(probe, "GET", "/status", nil) == nil {
			return nil
		}
		return fmt.Errorf("%v is still starting", r)
	})
	if err != nil {
		return err
	}
	if !r.hasExited() {
		return fmt.Errorf("%v serves requests with an incompatible schema", r)
	}
	var exit *exec.ExitError
	if err := r.process.Wait(); !errors.As(err, &exit) || exit.ExitCode() != refusedStatus {
		return fmt.Errorf("expected %v to be refused with ErrEncodingMismatch, but it has ended otherwise: %v", r, err)
	}
	return nil
}
