package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A range of the log is copied from a peer by a call (forward.go). Any replica answers, from its
// committed entries, and the core takes no part. The caller verifies the bytes against its own
// checksum chain.

const (
	// maxCopyBytes bounds the records in one answer, unless it has a single one.
	maxCopyBytes = 1 << 20
	// maxQueuedCopies bounds the calls that wait for a node to read its logs.
	maxQueuedCopies = 16
	// copyRequestSize is the size of a request: the entry before the range (index 8, term 8) and a
	// limit in bytes (4).
	copyRequestSize = 20
	// copyTimeout is how long ReadAt waits for a peer that sends nothing.
	copyTimeout = 5 * time.Second
)

// copyLog fetches committed entries from a peer's replica, starting with the entry that follows
// after.ID. It also returns a ledger.Tip that marks the end of the fetched records. To fetch the
// following entries, pass that tip to the next call. The records' total size is limited to maxBytes
// or 1 MiB, whichever is less. A first record that exceeds the limit is returned alone. copyLog
// returns no records if the peer knows of no later committed entry. The records are verified with
// ledger.VerifyCopy, and belong to the caller. copyLog blocks until the peer has answered or ctx is
// done, and changes neither replica.
//
// copyLog returns a *ledger.CompactedError if the peer has trimmed the entries, and
// ledger.ErrMismatch if the fetched records do not continue from the given tip. Other errors
// include ErrBusy, ErrClosed and *FailedError. If one peer can't provide the entries, another may
// be able to.
func (g *Group) copyLog(
	ctx context.Context, peer raft.NodeID, after ledger.Tip, maxBytes int,
) ([]ledger.Record, ledger.Tip, error) {
	g = g.current()
	raw, err := g.requestCopy(ctx, peer, after.ID, min(max(maxBytes, 1), maxCopyBytes))
	if err != nil {
		return nil, after, fmt.Errorf("node: copying the log after %v from %s: %w", after.ID, peer, err)
	}
	return ledger.VerifyCopy(after, raw, g.r.opts.SegmentSize)
}

var errCopyUnreachable = errors.New("the peer is not connected, or its release can't copy logs")

func (g *Group) requestCopy(ctx context.Context, peer raft.NodeID, after raft.EntryID, maxBytes int) ([]byte, error) {
	if err := errors.Join(ctx.Err(), g.usable()); err != nil {
		return nil, err
	}
	if !g.r.Node.Links.HasLink(peer) {
		return nil, errCopyUnreachable
	}
	le := binary.LittleEndian
	body := le.AppendUint64(le.AppendUint64(nil, uint64(after.Index)), uint64(after.Term))
	p, err := g.forward(g.r.Node.pendings.Get(request.KindNoEntry, le.AppendUint32(body, uint32(maxBytes)), 0), peer)
	var out model.Proposed
	if err == nil {
		out, err = p.WaitOnce(ctx)
	}
	// The errors of a call are those of a write to the leader.
	if errors.Is(err, config.ErrUncertain) || errors.Is(err, config.ErrNotLeader) {
		if err = errors.Join(ctx.Err(), g.usable()); err == nil {
			err = errCopyUnreachable
		}
	}
	raw, _ := out.Result.Data.([]byte)
	return raw, err
}

// decodeCopyAnswer returns the records of an answer as the result's data.
func decodeCopyAnswer(kind uint8, body []byte) (out model.Proposed, err error) {
	switch le := binary.LittleEndian; {
	case kind == callCopied:
		out.Result.Data = body
	case kind == callTrimmed && len(body) == 16:
		err = &ledger.CompactedError{
			FirstIndex: raft.Index(le.Uint64(body)), FirstPosition: raft.Position(le.Uint64(body[8:])),
		}
	case kind == callBusy:
		err = config.ErrBusy
	case kind == callFenced:
		err = ErrPeerLeaves
	case kind == callNotLeader:
		err = errors.New("the peer does not host the group")
	default:
		err = fmt.Errorf("the peer answered: %s", body)
	}
	return out, err
}

// copyLog has the snapshots loop read a range for another node. It fails if the call is malformed.
// Receiver.
func (c *remoteCaller) copyLog(h *callHead, body []byte) (malformed error) {
	if len(body) != copyRequestSize {
		return fmt.Errorf("a call: expected a range of %d bytes, found %d", copyRequestSize, len(body))
	}
	le, r, m := binary.LittleEndian, c.replica, c.replica.Node.snapshots
	after := raft.EntryID{Index: raft.Index(le.Uint64(body)), Term: raft.Term(le.Uint64(body[8:]))}
	maxBytes := int(min(le.Uint32(body[16:]), maxCopyBytes))
	if !r.isSameGroup(c.node, h.fingerprint) {
		c.answerCopy(callNotLeader, nil)
		return nil
	}
	if m.queuedCopies.Add(1) > maxQueuedCopies {
		m.queuedCopies.Add(-1)
		c.answerCopy(callBusy, nil)
		return nil
	}
	m.tell(copyRange{c, after, maxBytes})
	return nil
}

// sendRange answers a call for the committed records after an entry. Snapshots loop.
func (c *remoteCaller) sendRange(after raft.EntryID, maxBytes int) {
	le, r := binary.LittleEndian, c.replica
	raw, err := r.committedRecords(after, maxBytes)
	// This follows the read, so that a node which leaves later knows the entries to be committed by then.
	if maxBytes == keeperProbe && r.Node.Self.Leaving.Load() {
		c.answerCopy(callFenced, nil)
	} else if trimmed := (*ledger.CompactedError)(nil); errors.As(err, &trimmed) {
		first := le.AppendUint64(nil, uint64(trimmed.FirstIndex))
		c.answerCopy(callTrimmed, le.AppendUint64(first, uint64(trimmed.FirstPosition)))
	} else if err != nil {
		c.answerCopy(callUncertain, []byte(err.Error()))
	} else {
		c.answerCopy(callCopied, raw)
	}
}

func (c *remoteCaller) answerCopy(kind uint8, body []byte) {
	r := c.replica
	r.Node.answerCall(c.node, callHead{kind: kind, group: r.opts.ID, boot: c.boot, number: c.number}, body)
}

// committedRecords returns the encoded records of the committed entries that follow after.
func (r *Replica) committedRecords(after raft.EntryID, maxBytes int) ([]byte, error) {
	last := raft.EntryID{Index: max(raft.Index(r.progress.commit.Load()), r.Ledger.BaseID().Index)}
	if last.Index <= after.Index {
		return nil, nil
	}
	var err error
	if last.Term, err = r.Ledger.TermAt(last.Index); err != nil {
		return nil, err
	}
	return r.copyRecords(after, last, maxBytes)
}

// ReadAt returns the bytes of the group's log in the range [pos, pos+length), from other replicas if necessary.
func (g *Group) ReadAt(ctx context.Context, pos raft.Position, length int) ([]byte, error) {
	g = g.current()
	b, err := g.r.Ledger.ReadAt(pos, length)
	if !errors.As(err, new(*ledger.CorruptionError)) {
		return b, err
	}
	for _, m := range g.r.configuration.Load().Configuration.Members {
		if m.ID == g.r.Node.ID() {
			continue
		}
		b, copyErr := g.copyBytes(ctx, m.ID, pos, length)
		if copyErr == nil || ctx.Err() != nil {
			return b, copyErr
		}
		err = errors.Join(err, errors.New(copyErr.Error())) // a peer's trim is not this replica's
	}
	return nil, err
}

// copyBytes reads a part of one or more contiguous records from a peer.
func (g *Group) copyBytes(ctx context.Context, peer raft.NodeID, pos raft.Position, length int) ([]byte, error) {
	tip, err := g.r.Ledger.TipBefore(pos)
	out, end := make([]byte, 0, length), pos+raft.Position(length)
	for err == nil && len(out) < length {
		var records []ledger.Record
		limited, cancel := g.r.Node.Links.AwaitingAnswer(ctx, peer, copyTimeout)
		records, tip, err = g.copyLog(limited, peer, tip, int(end-min(tip.End, end)))
		if err != nil && limited.Err() != nil && ctx.Err() == nil {
			err = fmt.Errorf("node: %s has not sent the entries after %v: %w", peer, tip.ID, context.Cause(limited))
		}
		cancel()
		if err == nil && len(records) == 0 {
			err = fmt.Errorf("node: %s has no committed entry after %v", peer, tip.ID)
		}
		for _, r := range records {
			if at := pos + raft.Position(len(out)); r.Position <= at && at < min(r.End(), end) {
				out = append(out, r.Raw[at-r.Position:min(r.End(), end)-r.Position]...)
			}
		}
		if err == nil && tip.End >= end && len(out) < length {
			err = fmt.Errorf("%w: positions %d to %d are not within contiguous records", ledger.ErrMismatch, pos, end)
		}
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// keeperProbe, as the size of a copy, asks for one entry from a node that is not leaving.
const keeperProbe = 0

// ErrPeerLeaves is a peer's answer to [Replica.AskKeeper] if it is about to stop.
var ErrPeerLeaves = errors.New("the peer is about to stop")

// AskKeeper returns nil once a peer that is not leaving knows an entry to be committed. Merely holding the entry
// is not enough, because the peer's own last backup would leave it out.
func (r *Replica) AskKeeper(ctx context.Context, peer raft.NodeID, index raft.Index) error {
	before := max(index, r.Ledger.BaseID().Index+1) - 1
	term, err := r.Ledger.TermAt(before)
	for err == nil {
		raw, refusal := (&Group{r}).requestCopy(ctx, peer, raft.EntryID{Index: before, Term: term}, keeperProbe)
		switch {
		case len(raw) > 0, errors.As(refusal, new(*ledger.CompactedError)):
			return nil
		case refusal != nil && !errors.Is(refusal, config.ErrBusy):
			return refusal
		}
		err = r.Node.Pause(ctx)
	}
	return err
}
