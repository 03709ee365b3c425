package main

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestLostAndRepeatedWritesAreFound(t *testing.T) {
	acknowledged := []string{"1", "3"}
	for _, c := range []struct {
		found   orderList
		problem string
	}{
		{orderList{IDs: []string{"1", "2", "3"}, Count: 3}, ""},
		{orderList{IDs: []string{"1", "2"}, Count: 2}, "1 of 2 acknowledged orders are lost, the first is 3"},
		{orderList{}, "2 of 2 acknowledged orders are lost"},
		{orderList{IDs: []string{"1", "3"}, Count: 3}, "not applied exactly once"},
	} {
		err := c.found.check(acknowledged)
		if (err == nil) != (c.problem == "") || (err != nil && !strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%+v: expected %q, found %v", c.found, c.problem, err)
		}
	}
}

func TestLostFieldsAndStrayRowsAreFound(t *testing.T) {
	acknowledged := map[string]parcel{"1": {Weight: 3, Scans: 1}}
	sent := map[string]parcel{"1": {Weight: 4, Scans: 2}, "2": {Weight: 1}}
	for _, c := range []struct {
		found   map[string]parcel
		problem string
	}{
		{acknowledged, ""},
		{sent, ""},
		{nil, "parcel 1 has lost"},
		{map[string]parcel{"1": {Weight: 4}}, "parcel 1 has lost"},
		{map[string]parcel{"1": {Weight: 5, Scans: 1}}, "parcel 1 has a write that was not sent"},
		{map[string]parcel{"1": {Weight: 3, Scans: 1}, "refused": {}}, "parcel refused was never sent"},
	} {
		err := checkParcels(c.found, acknowledged, sent)
		if (err == nil) != (c.problem == "") || (err != nil && !strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%+v: expected %q, found %v", c.found, c.problem, err)
		}
	}
}

func TestAPauseLastsUntilAnyReplicaAcknowledges(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var m meter
	m.begin("step", at(0))
	m.acknowledged(at(0), at(1))
	m.acknowledged(at(3), at(4))
	m.acknowledged(at(0), at(5))
	if r := m.read(at(6)); r.Pause != 3*time.Second || r.SlowestRequest != 5*time.Second || r.Acknowledged != 3 {
		t.Errorf("found %+v", r)
	}
	if r := m.read(at(12)); r.Pause != 7*time.Second {
		t.Errorf("expected the pause that has not ended, found %v", r.Pause)
	}
}

func TestDoubledTicksLostJobsAndUsedAttemptsAreFound(t *testing.T) {
	fault := time.Unix(100, 0)
	before, after := fault.Add(-time.Second), fault.Add(time.Second)
	j := &jobs{lastFault: fault, long: map[string]longJob{"long-1": {attempt: 2}}}
	for _, c := range []struct {
		id      string
		job     finishedJob
		problem string
	}{
		{"short-1", finishedJob{1, 2, before}, ""},
		{"long-1", finishedJob{1, 2, before}, ""},
		{"short-1", finishedJob{1, 2, after}, "short-1 has used up an attempt"},
		{"long-1", finishedJob{1, 3, before}, "long-1 has used up an attempt"},
		{"tick-1", finishedJob{2, 1, after}, "tick-1 is doubled"},
		{"tick-1", finishedJob{1, 1, before}, "there is no tick after"},
		{"short-1", finishedJob{}, "short-1 is not finished"},
	} {
		finished := map[string]finishedJob{"short-1": {1, 1, after}, "tick-1": {1, 1, after}}
		finished[c.id] = c.job
		err := errors.Join(
			checkProgress(finished, []string{"short-1"}, fault), checkCommits(finished), j.checkAttempts(finished))
		if (err == nil) != (c.problem == "") || (err != nil && !strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%s %+v: expected %q, found %v", c.id, c.job, c.problem, err)
		}
	}
}
