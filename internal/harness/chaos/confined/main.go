package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

var (
	pattern  = flag.String("run", "", "run only the operations whose ENGINE/NAME matches this `regexp`")
	keepDir  = flag.String("dir", "", "keep the shared data and the logs in this `directory`")
	binary   = flag.String("ledgerkv", "ledgerkv", "`path` of the command")
	dataMiB  = flag.Int("mib", 800, "size of the data on disk; ten times what a B-tree holds")
	timeout  = flag.Duration("timeout", 15*time.Minute, "time limit of one operation")
	childOf  = flag.String("child", "", "make the calls of this `operation` in this process")
	engineOf = flag.String("engine", "", "the `engine` for -child")
)

// operation is a row of the table. It runs in a new directory beside those of the others, and its node's is "data".
type operation struct {
	name string
	// from is the operation with whose node this one starts. That is copied, unless readOnly is set.
	from     string
	readOnly bool
	// needs is another operation, whose files this one reads.
	needs string
	// mayRefuse allows ErrQuota and ErrTooLarge.
	mayRefuse bool
	// calls runs in a confined process. If drive is set, that starts the processes instead.
	calls func(context.Context) error
	drive func(*trial) error
}

func operations() []operation {
	return slices.Concat(tableOperations, keyOperations, messageOperations, fetchOperations, backupOperations,
		joins, commands, portOperations)
}

func find(name string) operation {
	all := operations()
	return all[slices.IndexFunc(all, func(o operation) bool { return o.name == name })]
}

func main() {
	flag.Parse()
	run := runTable
	if *childOf != "" {
		run = func() error { return find(*childOf).calls(context.Background()) }
	}
	err := run()
	if isRefusal(err) {
		log.Print(err)
		os.Exit(exitRefused)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func isRefusal(err error) bool { return errors.Is(err, kv.ErrQuota) || errors.Is(err, kv.ErrTooLarge) }

func runTable() error {
	selected, err := regexp.Compile(*pattern)
	if err != nil {
		return err
	}
	root, err := filepath.Abs(*keepDir)
	if *keepDir == "" {
		root, err = os.MkdirTemp("", "confined-")
	}
	if err != nil {
		return err
	}
	var results []bool
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		s := series{engine: engine, dir: filepath.Join(root, string(engine)), passed: map[string]bool{}}
		for _, o := range operations() {
			if selected.MatchString(string(engine) + "/" + o.name) {
				results = append(results, s.run(o))
			}
		}
	}
	switch {
	case len(results) == 0:
		return fmt.Errorf("no operation matches %q", *pattern)
	case slices.Contains(results, false):
		return fmt.Errorf("some operations have failed; their logs are in %s", root)
	case *keepDir == "":
		return os.RemoveAll(root)
	}
	return nil
}

// series runs operations on one engine, each at most once.
type series struct {
	engine kv.EngineKind
	dir    string
	passed map[string]bool
}

// completeFile marks the directory of an operation that has passed, and on which others build.
const completeFile = "complete"

// run runs an operation after those that it builds on, and reports whether it has passed.
func (s *series) run(o operation) bool {
	if passed, ran := s.passed[o.name]; ran {
		return passed
	}
	t := &trial{operation: o, engine: s.engine, dir: filepath.Join(s.dir, o.name)}
	ready := s.provide(o.from) && s.provide(o.needs)
	began := time.Now()
	err := errors.New("its data could not be built")
	if ready {
		err = t.run()
	}
	result := "ok"
	if o.mayRefuse && errors.Is(err, errRefused) {
		result = "refused"
		err = nil
	}
	shared := slices.ContainsFunc(operations(), func(x operation) bool { return x.from == o.name || x.needs == o.name })
	if shared && err == nil {
		err = os.WriteFile(filepath.Join(t.dir, completeFile), nil, 0o600)
	} else {
		err = errors.Join(err, os.RemoveAll(t.dir))
	}
	if err != nil {
		result = "FAILED: " + err.Error()
	}
	fmt.Printf("%-32s %4.0f s  %-32s %s\n", string(s.engine)+"/"+o.name, time.Since(began).Seconds(), t.peaks(), result)
	s.passed[o.name] = err == nil
	return err == nil
}

// provide runs an operation unless its files are there.
func (s *series) provide(name string) bool {
	if name == "" {
		return true
	}
	_, err := os.Stat(filepath.Join(s.dir, name, completeFile))
	return err == nil || s.run(find(name))
}
