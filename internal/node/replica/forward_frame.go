package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Kinds of calls and of answers (docs/internals/format/peer-protocol.md, "Calls").
const (
	callPropose   = 1
	callDone      = 2
	callNotLeader = 3
	callBusy      = 4
	callNoSpace   = 5
	callUncertain = 6
	callFormat    = 7 // body: the format, in 4 bytes
	callRefused   = 8
	callPending   = 9
	callBatch     = 10 // body: for each entry its length, in 4 bytes, and its body
	callChange    = 11 // body: a changeCall
	callChanged   = 12 // body: a changeAnswer
	callTrim      = 13 // body: the first index to keep, in 8 bytes
	callCopy      = 14 // body: a range of the log; see copyRequestSize
	callCopied    = 15 // body: records
	callTrimmed   = 16 // body: the first index and position of the log, in 8 bytes each

	callRepair       = 17 // body: a request of a ledger.Repair
	callRepairAnswer = 18 // body: its answer, or nothing
	callOutOfOrder   = 19
	callFenced       = 20 // body: the reason

	callHeadSize = 32 // kind, ack, fingerprint 2, length 4, group 8, boot 8, number 8
	callDoneSize = 32 // index 8, term 8, position 8, value 8
)

// callHead is the head of a call's frame, or of an answer's.
type callHead struct {
	kind uint8
	// ack is the level that the caller asks for, or the one that was reached.
	ack         model.Ack
	fingerprint uint16 // of the group (Replica.fingerprint)
	group       raft.GroupID
	// boot and number identify the call: the run of the calling process (Process.Boot), and the call's
	// number in that run.
	boot, number uint64
	// done is the outcome in an answer of callDone, without the machine's data, which is the body.
	done model.Proposed
	// order is optional in a call that appends.
	order request.Order
}

func isAppendCall(kind uint8) bool { return kind == callPropose || kind == callBatch }

func (h *callHead) append(dst []byte) []byte {
	dst = append(dst, h.kind, uint8(h.ack))
	dst = binary.LittleEndian.AppendUint16(dst, h.fingerprint)
	dst = binary.LittleEndian.AppendUint32(dst, h.done.Length)
	for _, v := range [...]uint64{uint64(h.group), h.boot, h.number} {
		dst = binary.LittleEndian.AppendUint64(dst, v)
	}
	if h.kind == callDone {
		done := &h.done
		for _, v := range [...]uint64{uint64(done.Index), uint64(done.Term), uint64(done.Position), done.Result.Value} {
			dst = binary.LittleEndian.AppendUint64(dst, v)
		}
	}
	if isAppendCall(h.kind) {
		dst = h.order.AppendTo(dst)
	}
	return dst
}

func decodeCallHead(b []byte) (h callHead, err error) {
	size := callHeadSize
	if len(b) > 0 && b[0] == callDone {
		size += callDoneSize
	}
	ordered := len(b) > callHeadSize && isAppendCall(b[0])
	if ordered {
		size += request.OrderSize
	}
	if len(b) != size {
		return h, fmt.Errorf("a call: expected a head of %d bytes, found %d", size, len(b))
	}
	h = callHead{kind: b[0], ack: model.Ack(b[1]), fingerprint: binary.LittleEndian.Uint16(b[2:]),
		group: raft.GroupID(binary.LittleEndian.Uint64(b[8:])),
		boot:  binary.LittleEndian.Uint64(b[16:]), number: binary.LittleEndian.Uint64(b[24:])}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[callHeadSize+8*i:]) }
	if ordered {
		h.order = request.DecodeOrder(b[callHeadSize:])
	}
	if h.kind == callDone {
		h.done = model.Proposed{
			Index: raft.Index(field(0)), Term: raft.Term(field(1)), Position: raft.Position(field(2)),
			Length: binary.LittleEndian.Uint32(b[4:]), Ack: h.ack, Result: statemachine.Result{Value: field(3)},
		}
	}
	return h, nil
}

// encodeOutcome returns the kind and body of the answer that reports err to another node.
func encodeOutcome(err error) (kind uint8, text string) {
	var elsewhere *raft.NotLeaderError
	var lack *shortageError
	var failed *model.FailedError
	var refused *model.FormatRefusedError
	var fenced *process.FencedError
	switch {
	case errors.Is(err, config.ErrUncertain): // first, as it wraps its reason
		return callUncertain, err.Error()
	case errors.As(err, &elsewhere):
		return callNotLeader, string(elsewhere.Leader)
	case errors.Is(err, config.ErrBusy):
		return callBusy, ""
	case errors.Is(err, request.ErrSequenceBroken):
		return callOutOfOrder, ""
	case errors.As(err, &fenced):
		return callFenced, fenced.Reason.Error()
	case errors.As(err, &refused):
		return callRefused, string(appendRefused(refused, nil))
	case errors.Is(err, raft.ErrConfigurationPending):
		return callPending, ""
	case errors.As(err, &lack):
		return callNoSpace, lack.cause
	case errors.Is(err, config.ErrDiskFull):
		return callNoSpace, "no majority of the group has space for writes, or the leader's disk is full"
	case errors.As(err, &failed), errors.Is(err, config.ErrClosed),
		errors.Is(err, config.ErrStateLost), errors.Is(err, config.ErrNotAdmitted):
		return callNotLeader, "" // another one will lead
	}
	return callUncertain, err.Error()
}

// decodeOutcome returns the result or error in an answer.
func (h *callHead) decodeOutcome(body []byte) (model.Proposed, error) {
	switch h.kind {
	case callDone:
		return h.done, nil
	case callNotLeader:
		return model.Proposed{}, &raft.NotLeaderError{Leader: raft.NodeID(body)}
	case callBusy:
		return model.Proposed{}, config.ErrBusy
	case callOutOfOrder:
		return model.Proposed{}, request.ErrPreviousMissing
	case callFenced:
		return model.Proposed{}, &process.FencedError{Reason: errors.New(string(body))}
	case callNoSpace:
		return model.Proposed{}, &shortageError{string(body)}
	case callPending:
		return model.Proposed{}, raft.ErrConfigurationPending
	case callRefused:
		return model.Proposed{}, decodeRefused(body)
	}
	return model.Proposed{}, config.Uncertain(fmt.Errorf("the leader answered: %s", body))
}

// appendRefused writes a refusal for another node: Asked and InForce, and for each laggard Knows and its
// id. Each number takes 4 bytes; the id is its length, in one byte, and its text.
func appendRefused(e *model.FormatRefusedError, dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, e.Asked)
	dst = binary.LittleEndian.AppendUint32(dst, e.InForce)
	for _, l := range e.Laggards {
		dst = binary.LittleEndian.AppendUint32(dst, l.Knows)
		dst = append(append(dst, uint8(len(l.ID))), l.ID...)
	}
	return dst
}

func decodeRefused(b []byte) error {
	e := &model.FormatRefusedError{}
	if len(b) < 8 {
		return config.Uncertain(fmt.Errorf(
			"the leader refused a format: expected 8 bytes or more that say why, found %d", len(b)))
	}
	e.Asked, e.InForce = binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	for b = b[8:]; len(b) >= 5 && len(b) >= 5+int(b[4]); b = b[5+int(b[4]):] {
		e.Laggards = append(e.Laggards,
			model.Laggard{ID: raft.NodeID(b[5 : 5+int(b[4])]), Knows: binary.LittleEndian.Uint32(b)})
	}
	return e
}
