package limits

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// Pipeline is the minimum work that three replicas must do for a put: each flushes it to a log and
// applies it to the in-memory engine, and the caller waits for two of them. There is no consensus,
// network, checksum, snapshot or recovery. It is a load.System, so that it is driven by the same
// callers as a store.
type Pipeline struct{}

// Info describes the pipeline. It belongs to LedgerKV's family, so that it never counts as a peer.
func (Pipeline) Info() load.Info {
	return load.Info{Name: "no-consensus", Family: "ledgerkv", Variant: true,
		Flushes: "two of three files, fdatasync", Durable: true,
		Settings: []string{"no store, but a bound: three logs that are written round and round, and three engines"},
		Shapes:   []load.Shape{load.ThreeNodes}, Kinds: []load.Kind{load.Put}}
}

// pipeline is a load.Cluster.
type pipeline struct {
	queues []chan pipelinePut
	loops  sync.WaitGroup
}

type pipelinePut struct {
	body []byte
	// done receives each replica's result.
	done chan error
}

// Start starts the replicas.
func (Pipeline) Start(_ context.Context, setup load.Setup) (load.Cluster, error) {
	p := &pipeline{}
	for i := range 3 {
		log, err := zeroed(filepath.Join(setup.Dir, fmt.Sprint("log", i)))
		if err != nil {
			return nil, errors.Join(err, p.Close())
		}
		queue := make(chan pipelinePut, 4096)
		p.queues = append(p.queues, queue)
		p.loops.Go(func() { replicate(queue, log) })
	}
	return p, nil
}

// pipelineHistory is about how many bytes of old versions an engine keeps, as a store does by default.
const pipelineHistory = 128 << 20

// replicate repeatedly flushes and applies all queued puts as one batch.
func replicate(queue <-chan pipelinePut, log fs.File) {
	defer log.Close()
	machine := kvmachine.NewMachine(btree.New())
	var (
		batch       []pipelinePut
		entries     []statemachine.Entry
		data        []byte
		offset, age int64
	)
	results := make([]statemachine.Result, cap(queue)+2)
	add := func(body []byte) {
		entries = append(entries, statemachine.Entry{
			Index: machine.Applied() + statemachine.Index(len(entries)+1), Body: body,
		})
		data = append(data, body...)
	}
	for first := range queue {
		batch, entries, data = append(batch[:0], first), entries[:0], data[:0]
		for range len(queue) {
			batch = append(batch, <-queue)
		}
		if age > pipelineHistory {
			age = 0
			add(kvmachine.AppendCompact(nil, machine.Revision()))
		}
		for _, put := range batch {
			add(put.body)
		}
		_, err := log.WriteAt(data, offset%zeroedBytes)
		offset, age = offset+int64(len(data)), age+int64(len(data))
		err = errors.Join(err, log.Datasync(),
			machine.Apply(entries, entries[len(entries)-1].Index, results[:len(entries)]))
		for _, put := range batch {
			put.done <- err
		}
	}
}

// Do performs a put.
func (p *pipeline) Do(_ context.Context, op *load.Op) (load.Done, error) {
	put := pipelinePut{kvmachine.AppendPut(nil, op.Key, op.Value), make(chan error, len(p.queues))}
	for _, queue := range p.queues {
		queue <- put
	}
	return load.Done{Items: 1, Bytes: len(op.Value)}, errors.Join(<-put.done, <-put.done)
}

// Close stops the replicas. REQUIRES: no call of Do is in progress.
func (p *pipeline) Close() error {
	for _, queue := range p.queues {
		close(queue)
	}
	p.loops.Wait()
	return nil
}
