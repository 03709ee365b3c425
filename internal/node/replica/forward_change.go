package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A replica forwards a membership change to its leader as a call, like a write. These calls are
// rare, so their bodies are JSON (docs/internals/format/peer-protocol.md, "Membership calls").

// maxChangeBytes bounds the body of a forwarded membership change.
const maxChangeBytes = 256 << 10

// changeCall is the body of a callChange.
type changeCall struct {
	Changes []wireChange `json:"changes"`
	Seen    *wireEntry   `json:"seen,omitempty"`
	Check   bool         `json:"check,omitempty"`
}

// wireChange and wireEntry are MemberChange and EntryID with their names on the wire.
type (
	wireChange struct {
		Kind      raft.ChangeKind `json:"kind"`
		ID        raft.NodeID     `json:"id"`
		Address   string          `json:"address,omitempty"`
		Priority  uint16          `json:"priority,omitempty"`
		Promote   bool            `json:"promote,omitempty"`
		Replaces  raft.NodeID     `json:"replaces,omitempty"`
		Directory [16]byte        `json:"directory,omitzero"`
		Force     bool            `json:"force,omitempty"`
	}
	wireEntry struct {
		Index raft.Index `json:"index"`
		Term  raft.Term  `json:"term"`
	}
)

// changeAnswer is the body of a callChanged: a configuration, or why the change was refused.
type changeAnswer struct {
	Entry         wireEntry `json:"entry,omitzero"`
	Configuration []byte    `json:"configuration,omitempty"`
	// Refusal is the kind of error. Text is the error's message, or the Reason of a ChangeError.
	Refusal  string     `json:"refusal,omitempty"`
	Text     string     `json:"text,omitempty"`
	Position int        `json:"position,omitempty"`
	Change   wireChange `json:"change,omitzero"`
	Seen     wireEntry  `json:"seen,omitzero"`
}

// refusalKinds are the errors without fields that errors.Is still finds on the caller's node.
var refusalKinds = map[string]error{
	"majority": config.ErrNoMajority, "voter": raft.ErrNoVoterLeft, "member": ErrOutsider,
}

// remoteError is an error whose text comes from another node.
type remoteError struct {
	text string
	kind error // may be nil
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Unwrap() error { return e.kind }

// forwardChange sends a request to the leader. After an error nothing was done.
func (s *calls) forwardChange(leader raft.NodeID, request *changeRequest) (*PendingChange, error) {
	call := changeCall{Seen: (*wireEntry)(request.seen), Check: request.checkOnly}
	for _, c := range request.changes {
		call.Changes = append(call.Changes, wireChange(c))
	}
	body := codec.MustJSON(call)
	if len(body) > maxChangeBytes {
		return nil, fmt.Errorf("%w: membership changes of %d bytes, at most %d",
			config.ErrTooLarge, len(body), maxChangeBytes)
	}
	p, err := (&Group{s.r}).forward(s.r.Node.pendings.Get(raft.KindConfig, body, 0), leader)
	if err != nil {
		return nil, err
	}
	return &PendingChange{forwarded: p}, nil
}

// changeMembers begins a membership change that another node has forwarded. Receiver.
func (c *remoteCaller) changeMembers(h *callHead, body []byte) error {
	r := c.replica
	var call changeCall
	if err := codec.DecodeJSON(body, maxChangeBytes, &call); err != nil {
		return fmt.Errorf("a membership change: %w", err)
	}
	request := changeRequest{
		seen: (*raft.EntryID)(call.Seen), checkOnly: call.Check, invite: true, remote: true, finish: c.answerChange,
	}
	for _, change := range call.Changes {
		request.changes = append(request.changes, raft.MemberChange(change))
	}
	isCallersGroup := func(x *Replica) bool {
		_, member := x.configuration.Load().Configuration.Member(c.node)
		return member
	}
	switch {
	case !r.isSameGroup(c.node, h.fingerprint) || r.roles.load().Role != raft.Leader:
		c.Answer(model.Proposed{}, &raft.NotLeaderError{Leader: r.roles.load().Leader})
	case !slices.ContainsFunc(r.Node.DataReplicas(), isCallersGroup): // it must not add itself this way
		c.answerChange(changeOutcome{err: fmt.Errorf("node: %w, and %s is not a member; nothing was done",
			ErrOutsider, c.node)})
	default:
		r.startChange(&request)
	}
	return nil
}

// answerChange sends the outcome of a membership change to the node that forwarded it.
func (c *remoteCaller) answerChange(out changeOutcome) {
	if out.err != nil {
		if kind, _ := encodeOutcome(out.err); kind != callUncertain || errors.Is(out.err, config.ErrUncertain) {
			c.Answer(model.Proposed{}, out.err) // a write can end in the same way
			return
		}
	}
	h := callHead{kind: callChanged, group: c.replica.opts.ID, boot: c.boot, number: c.number}
	c.replica.Node.answerCall(c.node, h, codec.MustJSON(newChangeAnswer(out)))
}

func newChangeAnswer(out changeOutcome) changeAnswer {
	if out.err == nil {
		a := changeAnswer{Entry: wireEntry(out.entry.ID)}
		if len(out.entry.Configuration.Members) > 0 {
			a.Configuration = raft.AppendConfiguration(nil, out.entry.Configuration)
		}
		return a
	}
	if e, ok := errors.AsType[*raft.ChangeError](out.err); ok {
		return changeAnswer{Refusal: "change", Text: e.Reason, Position: e.Position, Change: wireChange(e.Change)}
	}
	if e, ok := errors.AsType[*raft.ConfigurationChangedError](out.err); ok {
		return changeAnswer{Refusal: "seen", Seen: wireEntry(e.Seen), Entry: wireEntry(e.InForce)}
	}
	a := changeAnswer{Refusal: "other", Text: out.err.Error()}
	if _, ok := errors.AsType[waitingError](out.err); ok {
		a.Refusal = "inviting"
	}
	for name, kind := range refusalKinds {
		if errors.Is(out.err, kind) {
			a.Refusal = name
		}
	}
	return a
}

// decodeChangeAnswer returns the outcome of a forwarded change. Its Result.Data is the
// ConfigurationEntry.
func decodeChangeAnswer(body []byte) (model.Proposed, error) {
	var a changeAnswer
	err := codec.DecodeJSON(body, maxChangeBytes, &a)
	entry := raft.ConfigurationEntry{ID: raft.EntryID(a.Entry)}
	if err == nil && a.Configuration != nil {
		entry.Configuration, err = raft.DecodeConfiguration(a.Configuration)
	}
	if err != nil {
		return model.Proposed{}, config.Uncertain(fmt.Errorf("the leader's answer can't be read: %w", err))
	}
	var out model.Proposed
	switch a.Refusal {
	case "":
		out.Result.Data = entry
	case "change":
		err = &raft.ChangeError{Position: a.Position, Change: raft.MemberChange(a.Change), Reason: a.Text}
	case "seen":
		err = &raft.ConfigurationChangedError{Seen: raft.EntryID(a.Seen), InForce: entry.ID}
	case "inviting":
		err = waitingError(a.Text)
	default:
		err = &remoteError{a.Text, refusalKinds[a.Refusal]}
	}
	return out, err
}
