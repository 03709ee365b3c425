package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
)

// Kind says what an entry of a log is. The numbers are those of the record header (docs/format.md).
type Kind uint8

// The kinds of entries. Everything but KindData is the group's own business.
const (
	KindEmpty         Kind = 1
	KindData          Kind = 2
	KindConfiguration Kind = 3
	KindTrim          Kind = 4
	KindFormat        Kind = 5
)

// Record is a committed entry of a log.
type Record struct {
	Index Index
	Term  uint64
	Kind  Kind
	// Position is where the record begins in the log, in bytes, the same on every replica.
	Position uint64
	// Time is when the leader appended the entry, by its clock, never before its predecessor's.
	Time time.Time
	Body []byte
}

// Appended says where an appended entry is.
type Appended struct {
	Index Index
	Term  uint64
	// Position and Length say where the record is in the log, in bytes, header and padding included.
	Position uint64
	Length   uint32
	// Ack is on whose disks the entry was: as was asked for, or AckQuorum instead.
	Ack Ack
}

// Ack says on which disks an entry has to be before Append returns.
type Ack uint8

const (
	// AckQuorum: on those of a quorum.
	AckQuorum Ack = 0
	// AckLeader: on that of the leader. Replication goes on. If the leader dies before a quorum has
	// the entry, the entry may be lost, and nobody is told.
	AckLeader Ack = 1
	// AckAll: on those of all voters; learners don't count. Where one lags for half a second, a quorum
	// has to do.
	AckAll Ack = 2
)

var ackNames = [...]string{"quorum", "leader", "all"}

// String gives the level's name in lower case.
func (a Ack) String() string {
	if int(a) >= len(ackNames) {
		return fmt.Sprintf("ack(%d)", uint8(a))
	}
	return ackNames[a]
}

// AppendOptions say how entries are appended.
type AppendOptions struct {
	// Ack is when the append returns. Nodes older than this option do with AckQuorum, and say so.
	Ack Ack
}

// Log is a log group. Its methods are safe for concurrent use.
type Log struct {
	client *Client
	group  string
}

// Log gives a log group by its name.
func (c *Client) Log(group string) *Log { return &Log{client: c, group: group} }

// Append appends an entry and returns once a quorum has it on disk.
func (l *Log) Append(ctx context.Context, body []byte) (Appended, error) {
	return l.AppendWith(ctx, body, AppendOptions{})
}

// AppendWith is Append with options. Appended.Ack says which level was reached.
func (l *Log) AppendWith(ctx context.Context, body []byte, opts AppendOptions) (Appended, error) {
	if err := checkSize("entry", MaxRequestBytes, len(body)); err != nil {
		return Appended{}, err
	}
	var result rpc.AppendResult
	if err := l.client.do(ctx, newRequest(l.group, rpc.VerbAppend, &rpc.AppendArgs{Body: body, Ack: uint8(opts.Ack)}, &result)); err != nil {
		return Appended{}, err
	}
	return Appended{Index: Index(result.Index), Term: result.Term, Position: result.Position, Length: result.Length, Ack: Ack(result.Ack)}, nil
}

// MaxBatchEntries is how many entries a batch may have.
const MaxBatchEntries = rpc.MaxList

// entryOverhead is what an entry of a batch counts besides its body: header and padding.
const entryOverhead = 72

// AppendBatch appends entries that follow each other in the log, with one request and one answer,
// and says where each of them is. Together they take at most MaxRequestBytes, each with 72 bytes
// besides its body. The batch is not atomic: with ErrUncertain the first few entries may be there
// without the others. Nodes that are older than batches get the entries one by one.
func (l *Log) AppendBatch(ctx context.Context, bodies [][]byte, opts AppendOptions) ([]Appended, error) {
	if len(bodies) == 0 || len(bodies) > MaxBatchEntries {
		return nil, &InvalidError{Field: "entries", Problem: fmt.Sprintf("expected 1 to %d, found %d", MaxBatchEntries, len(bodies))}
	}
	args, bytes := rpc.AppendBatchArgs{Bodies: make([]rpc.EntryBody, len(bodies)), Ack: uint8(opts.Ack)}, 0
	for i, body := range bodies {
		args.Bodies[i].Body = body
		bytes += len(body) + entryOverhead
	}
	if err := checkSize("entries", MaxRequestBytes, bytes); err != nil {
		return nil, err
	}
	var result rpc.AppendBatchResult
	err := l.client.do(ctx, newRequest(l.group, rpc.VerbAppendBatch, &args, &result))
	if invalid := new(InvalidError); errors.As(err, &invalid) && invalid.Field == "group" {
		return l.appendEach(ctx, bodies, opts) // an older node takes the verb for one of a store
	}
	if err != nil {
		return nil, err
	}
	all := make([]Appended, len(result.Places))
	for i, at := range result.Places {
		all[i] = Appended{Index: Index(result.Index) + Index(i), Term: result.Term, Position: at.Position, Length: at.Length, Ack: Ack(result.Ack)}
	}
	return all, nil
}

// appendEach appends the entries of a batch one after the other.
func (l *Log) appendEach(ctx context.Context, bodies [][]byte, opts AppendOptions) ([]Appended, error) {
	all := make([]Appended, 0, len(bodies))
	for i, body := range bodies {
		at, err := l.AppendWith(ctx, body, opts)
		if err != nil {
			if i > 0 && !errors.Is(err, ErrUncertain) {
				err = &uncertainError{earlier: fmt.Sprintf("%d of %d entries were appended", i, len(bodies)), last: err}
			}
			return nil, err
		}
		all = append(all, at)
	}
	return all, nil
}

// Get reads a committed entry. It fails with *CompactedError when it was removed on every node that
// can be asked, and with ErrNoEntry when the log has not come so far.
func (l *Log) Get(ctx context.Context, index Index) (Record, error) {
	if index == 0 {
		return Record{}, &InvalidError{Field: "index", Problem: "expected 1 or more, found 0"}
	}
	var result rpc.Record
	if err := l.client.do(ctx, newRequest(l.group, rpc.VerbLogGet, &rpc.LogGetArgs{Index: uint64(index)}, &result)); err != nil {
		return Record{}, err
	}
	return recordFrom(result), nil
}

func recordFrom(r rpc.Record) Record {
	return Record{Index: Index(r.Index), Term: r.Term, Kind: Kind(r.Kind), Position: r.Position, Time: time.Unix(0, r.Time), Body: r.Body}
}
