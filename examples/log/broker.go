package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// groupOptions is the one log group that carries all topics. A large broker runs a few such groups,
// about one for each device; a topic is never a group.
var groupOptions = node.GroupOptions{ID: 1, Name: "commitlog"}

// Place is the location of a message's payload in the log. It is the same on every replica.
type Place struct {
	Index    node.Index
	Position node.Position
	Length   int
}

// Broker is a broker's storage: a replica of the log, and an index of each topic's messages. The
// index is derived from the log alone, so every replica has it, and a restart rebuilds it. For a
// log that is larger than memory, use package ledger/topics.
type Broker struct {
	node  *node.Node
	group *node.Group
	// stop cancels the goroutines, and loops waits for them.
	stop  context.CancelFunc
	loops sync.WaitGroup

	mu sync.Mutex
	// topics holds the places of each topic's messages in log order, as far as this replica has seen
	// them committed.
	topics map[string][]Place
	// dispatched is the last entry that was added to topics. changed is closed when it advances, or
	// when dispatching has ended with err.
	dispatched node.Index
	changed    chan struct{}
	err        error
}

// Role is a broker's current role.
type Role struct {
	Master bool
	Term   node.Term
	// Leader is the node that leads, if one is known.
	Leader node.NodeID
}

// OpenBroker opens a node with the log group. follow, if not nil, is called for each change of
// role, always on the same goroutine.
func OpenBroker(opts node.Options, follow func(Role)) (*Broker, error) {
	n, err := node.Open(opts)
	if err != nil {
		return nil, err
	}
	group, err := n.OpenGroup(groupOptions)
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	b := &Broker{node: n, group: group, stop: stop, topics: map[string][]Place{}, changed: make(chan struct{})}
	b.loops.Go(func() { b.dispatch(ctx) })
	if follow != nil {
		b.loops.Go(func() { b.followRole(ctx, follow) })
	}
	return b, nil
}

// Produce appends a message and returns its location, once a quorum has flushed it. On a slave it
// fails with a *node.NotLeaderError, which names the master.
func (b *Broker) Produce(ctx context.Context, topic string, payload []byte) (Place, error) {
	if len(topic) == 0 || len(topic) > 255 {
		return Place{}, fmt.Errorf("a topic has 1 to 255 bytes, found %d", len(topic))
	}
	body := append(append([]byte{byte(len(topic))}, topic...), payload...)
	out, err := b.group.Append(ctx, node.AppendOptions{}, body)
	if err != nil {
		return Place{}, err
	}
	return placeOf(out.Index, out.Position, len(topic), len(body)), nil
}

// placeOf returns the location of the payload, which follows the record's header, the topic's
// length and the topic.
func placeOf(i node.Index, record node.Position, topicBytes, bodyBytes int) Place {
	before := 1 + topicBytes
	return Place{Index: i, Position: record + node.Position(raft.RecordHeaderSize+before), Length: bodyBytes - before}
}

// Fetch reads a payload in place, on any replica that has it. The caller must not modify the bytes.
// A replica that does not yet know the entry to be committed may have a different entry there.
func (b *Broker) Fetch(p Place) ([]byte, error) {
	if p.Index > b.group.Committed() {
		return nil, node.ErrNotCommitted
	}
	return b.group.Ledger().ReadAt(p.Position, p.Length)
}

// Topic returns the locations of a topic's messages, once this replica has dispatched the log up to
// the entry upTo.
func (b *Broker) Topic(ctx context.Context, topic string, upTo node.Index) ([]Place, error) {
	for {
		b.mu.Lock()
		places, at, changed, err := b.topics[topic], b.dispatched, b.changed, b.err
		b.mu.Unlock()
		if at >= upTo {
			return places[:len(places):len(places)], nil
		}
		if err != nil {
			return nil, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// dispatch follows the committed log and records the location of each topic's messages.
func (b *Broker) dispatch(ctx context.Context) {
	reader := b.group.Ledger().HoldingReader(1) // retention does not remove the segment being read
	defer reader.Close()
	err := b.node.WaitAdmitted(ctx) // a new cluster starts once all initial members are up
	for err == nil {
		if err = b.group.WaitApplied(ctx, reader.Index()); err == nil {
			err = b.dispatchNext(reader)
		}
	}
	b.note(0, "", Place{}, err)
}

func (b *Broker) dispatchNext(reader *ledger.Reader) error {
	record, err := reader.Next(b.group.Applied())
	var compacted *ledger.CompactedError
	if errors.As(err, &compacted) {
		reader.Seek(compacted.FirstIndex) // retention has removed the earlier entries
		return nil
	}
	if err != nil {
		return err
	}
	if record.Kind != raft.KindData { // internal entries, such as the start of a term or a trim
		b.note(record.ID.Index, "", Place{}, nil)
		return nil
	}
	if len(record.Body) == 0 || len(record.Body) < 1+int(record.Body[0]) {
		return fmt.Errorf("entry %s is not one of a broker: expected a topic's length and a topic, found %d bytes",
			record.ID, len(record.Body))
	}
	topic := string(record.Body[1 : 1+int(record.Body[0])])
	b.note(record.ID.Index, topic, placeOf(record.ID.Index, record.Position, len(topic), len(record.Body)), nil)
	return nil
}

// note records the progress of dispatching, or the error that has ended it.
func (b *Broker) note(at node.Index, topic string, p Place, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	if err == nil {
		b.dispatched = at
	}
	if topic != "" {
		b.topics[topic] = append(b.topics[topic], p)
	}
	close(b.changed)
	b.changed = make(chan struct{})
}

// followRole reports role changes. A replica is the master if it leads and has applied all entries
// of earlier leaders. Otherwise it is a slave.
func (b *Broker) followRole(ctx context.Context, follow func(Role)) {
	var last Role
	for seq := uint64(0); ; {
		s, err := b.group.AwaitRole(ctx, seq)
		if err != nil {
			if last.Master {
				follow(Role{})
			}
			return
		}
		seq = s.Seq
		if now := (Role{Master: s.Ready, Term: s.Term, Leader: s.Leader.Name()}); now != last {
			last = now
			follow(now)
		}
	}
}

// Transfer makes another broker the master, and returns once that broker has taken over.
func (b *Broker) Transfer(ctx context.Context, to node.NodeID) error {
	return b.group.Transfer(ctx, to)
}

// Close stops the broker. Its log remains on disk.
func (b *Broker) Close() error {
	b.stop()
	b.loops.Wait()
	return b.node.Close()
}
