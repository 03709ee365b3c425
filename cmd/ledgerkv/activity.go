package main

import (
	"context"
	"flag"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
)

// activities are what a terminal shows while a long verb prints nothing. The verbs that use a connect.Work, or start
// an output.Activity themselves, are not listed.
var activities = map[string]string{
	"backup list":    "reading the archive",
	"backup prune":   "pruning",
	"backup restore": "restoring",
	"backup verify":  "verifying",
	"compact":        "compacting",
	"deletes":        "searching",
	"group recover":  "copying the replica",
	"group restore":  "restoring",
	"import-etcd":    "importing",
	"ledger backup":  "backing up",
	"ledger digest":  "reading",
	"ledger dump":    "reading",
	"ledger verify":  "verifying",
	"locks":          "reading",
	"member add":     "waiting for the change",
	"member demote":  "waiting for the change",
	"member promote": "waiting for the change",
	"member remove":  "waiting for the change",
	"member replace": "waiting for the change",
	"prefixes":       "reading",
	"recover":        "recovering",
	"reinstate":      "reinstating",
	"restore":        "restoring",
	"stream dead":    "reading",
	"stream discard": "discarding",
	"stream jobs":    "reading",
	"stream resend":  "resending",
	"table list":     "reading",
	"undo":           "undoing",
}

// withActivities makes the verbs in activities show that they are running.
func withActivities(verbs []cli.Verb) []cli.Verb {
	for i, v := range verbs {
		text, long := activities[v.Name]
		if !long {
			continue
		}
		verbs[i].Define = func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			run := v.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				if !call.AnyGiven("follow") { // A command that follows is silent while nothing happens.
					defer output.StartActivity(&call.Out, &call.Err, text).Stop()
				}
				return run(ctx, call)
			}
		}
	}
	return verbs
}
