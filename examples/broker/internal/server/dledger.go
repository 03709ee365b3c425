package server

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// DLedger's own client appends entries to the commit log and reads it by index, without topics. Its
// requests and responses are JSON in the frame's body. Consumers never see the entries that it
// appends.

// DLedger's response codes.
const (
	dledgerSuccess       = 200
	dledgerNotLeader     = 404 // makes the client look for the leader
	dledgerOutOfRange    = 410
	dledgerIllegal       = 411
	dledgerDiskFull      = 415
	dledgerInternalError = 500
	dledgerUncertain     = 502
	dledgerBusy          = 503
)

type dledgerRequest struct {
	Body       []byte `json:"body"`
	BeginIndex int64  `json:"beginIndex"`
}

type dledgerAnswer struct {
	Code     int             `json:"code"`
	Group    string          `json:"group"`
	LeaderID node.NodeID     `json:"leaderId,omitempty"`
	Term     node.Term       `json:"term"`
	Index    node.Index      `json:"index"`
	Position node.Position   `json:"pos"`
	Entries  []*dledgerEntry `json:"entries,omitempty"`
}

type dledgerEntry struct {
	Magic    int           `json:"magic"`
	Size     int           `json:"size"`
	Index    node.Index    `json:"index"`
	Term     node.Term     `json:"term"`
	Position node.Position `json:"pos"`
	Body     []byte        `json:"body"`
}

// dledgerMetadata returns the leader's ID. The client is configured with the addresses of all brokers.
func (b *Broker) dledgerMetadata(request) *remoting.Command {
	return b.answerDLedger(dledgerAnswer{}, nil)
}

// dledgerAppend appends an entry that is not a message.
func (b *Broker) dledgerAppend(r request) *remoting.Command {
	var asked dledgerRequest
	if refused := r.decode(&asked); refused != nil {
		return refused
	}
	if b.current().NoWrite {
		return remoting.Answer(remoting.NoPermission, "brokerPermission does not allow writes")
	}
	m := b.master.Load()
	if m == nil {
		return b.answerDLedger(dledgerAnswer{}, node.ErrNotLeader)
	}
	// Message records are refused, because only write may assign their offsets.
	if _, _, err := message.Decode(asked.Body); err == nil || len(asked.Body) > b.current().MaxMessageBytes {
		return b.answerDLedger(dledgerAnswer{}, node.ErrTooLarge)
	}
	if m.ack != node.AckLeader && m.slaves.missing() {
		return b.answerDLedger(dledgerAnswer{}, node.ErrBusy)
	}
	ctx, cancel := context.WithTimeout(r.ctx, appendTimeout)
	defer cancel()
	at, err := b.messages.Append(ctx, node.AppendOptions{Ack: m.ack}, asked.Body)
	if err == nil && m.ack != node.AckLeader && !m.slaves.await(ctx, at.Index) {
		err = errNotCopied
	}
	return b.answerDLedger(dledgerAnswer{Index: at.Index, Position: at.Position}, err)
}

// dledgerGet reads an entry. The log's internal entries are returned with an empty body.
func (b *Broker) dledgerGet(r request) *remoting.Command {
	var asked dledgerRequest
	if refused := r.decode(&asked); refused != nil {
		return refused
	}
	if b.current().NoRead {
		return remoting.Answer(remoting.NoPermission, "brokerPermission does not allow reads")
	}
	if b.master.Load() == nil {
		return b.answerDLedger(dledgerAnswer{}, node.ErrNotLeader)
	}
	index := node.Index(asked.BeginIndex)
	if asked.BeginIndex < 1 || index > b.messages.Applied() {
		return b.answerDLedger(dledgerAnswer{}, ledger.ErrMismatch)
	}
	record, err := b.messages.Record(index)
	if err != nil {
		return b.answerDLedger(dledgerAnswer{}, err)
	}
	entry := &dledgerEntry{
		Magic: 1, Size: len(record.Raw), Index: record.ID.Index, Term: record.ID.Term,
		Position: record.Position, Body: []byte{},
	}
	if record.Kind == raft.KindData {
		entry.Body = record.Body
	}
	return b.answerDLedger(dledgerAnswer{Entries: []*dledgerEntry{entry}}, nil)
}

// answerDLedger adds the leader and the response code for err to a response.
func (b *Broker) answerDLedger(a dledgerAnswer, err error) *remoting.Command {
	role := b.messages.Role()
	a.Code, a.Group, a.LeaderID, a.Term = dledgerSuccess, b.config.Name, role.Leader.Name(), role.Term
	switch {
	case err == nil:
	case errors.Is(err, node.ErrUncertain):
		a.Code = dledgerUncertain
	case errors.Is(err, node.ErrNotLeader):
		a.Code = dledgerNotLeader
	case errors.Is(err, node.ErrBusy):
		a.Code = dledgerBusy
	case errors.Is(err, node.ErrDiskFull):
		a.Code = dledgerDiskFull
	case errors.Is(err, node.ErrTooLarge):
		a.Code = dledgerIllegal
	case errors.Is(err, ledger.ErrMismatch), errors.As(err, new(*ledger.CompactedError)):
		a.Code = dledgerOutOfRange
	default:
		a.Code = dledgerInternalError
		b.log.Warn("a request of DLedger's client failed", "err", err)
	}
	return answerJSON(a)
}
