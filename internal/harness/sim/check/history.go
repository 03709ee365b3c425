package check

import (
	"cmp"
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Moment is a point in time. Moments are ordered by At, and then by Seq. Equal moments count as
// concurrent, which is the safe assumption for readings of two clocks.
type Moment struct {
	// At is in nanoseconds, on a clock that all clients share and that never goes back.
	At int64
	// Seq tells apart what happens at the same At in a known order; 0 where there is none.
	Seq uint64
}

// Before reports whether m is known to be earlier than other.
func (m Moment) Before(other Moment) bool {
	return m.At < other.At || (m.At == other.At && m.Seq < other.Seq)
}

func (m Moment) compare(other Moment) int {
	return cmp.Or(cmp.Compare(m.At, other.At), cmp.Compare(m.Seq, other.Seq))
}

// never is after every moment.
var never = Moment{At: math.MaxInt64, Seq: math.MaxUint64}

// Outcome is what the client knows of its operation.
type Outcome uint8

const (
	// Uncertain: it may or may not take effect. There is no answer, or the answer says so.
	Uncertain Outcome = iota
	// OK: it was carried out, and Op.Result is the answer.
	OK
	// Failed: it was not carried out and never will be.
	Failed
)

// String returns the outcome's name.
func (o Outcome) String() string {
	switch o {
	case Uncertain:
		return "uncertain"
	case OK:
		return "ok"
	case Failed:
		return "failed"
	}
	return fmt.Sprintf("outcome(%d)", uint8(o))
}

// OpID is an operation's index in its History.
type OpID int

// noOp is the id of no operation.
const noOp OpID = -1

// Op is an operation of a client.
type Op struct {
	Client int
	// Invoked is when the client sent the request, Returned when it had the answer or gave up.
	Invoked, Returned Moment
	Outcome           Outcome
	Request           Request
	// Result is the answer of an operation with outcome OK, nil for every other.
	Result Result
}

// History records the requests and answers of the clients of one store and one log. It keeps the
// slices it is given, so the caller must not modify them afterwards. The zero value is an empty
// history. It is not safe for concurrent use.
type History struct {
	// CompactsEarly means that a replica may have a part of a committed compaction before it has applied the entry.
	// It then refuses revisions below a bound that nobody has asked for.
	CompactsEarly bool

	ops []Op
	seq uint64
	now int64
}

// NewHistory makes an empty history.
func NewHistory() *History { return &History{} }

// Len is the number of operations.
func (h *History) Len() int { return len(h.ops) }

// Op returns an operation. Its slices belong to the history.
func (h *History) Op(id OpID) Op { return h.ops[id] }

// Invoke records that a client sends a request. at is in nanoseconds, and must not be less than in
// the previous call. Calls with the same time count as happening in the order in which they are
// made. Until the operation is ended its outcome is Uncertain.
func (h *History) Invoke(client int, at int64, r Request) OpID {
	h.ops = append(h.ops, Op{Client: client, Invoked: h.moment(at), Request: r})
	return OpID(len(h.ops) - 1)
}

// Return ends an operation with an answer.
func (h *History) Return(id OpID, at int64, r Result) {
	if request := h.ops[id].Request; !r.answers(request) {
		panic(fmt.Sprintf("check: operation %d, a %T, was answered with %T", id, request, r))
	}
	h.end(id, at, OK, r)
}

// Fail ends an operation that was certainly not carried out.
func (h *History) Fail(id OpID, at int64) { h.end(id, at, Failed, nil) }

// Lose ends an operation whose outcome the client does not know.
func (h *History) Lose(id OpID, at int64) { h.end(id, at, Uncertain, nil) }

func (h *History) end(id OpID, at int64, outcome Outcome, r Result) {
	op := &h.ops[id]
	if op.Returned != (Moment{}) {
		panic(fmt.Sprintf("check: operation %d ends twice, at %d ns and at %d ns", id, op.Returned.At, at))
	}
	op.Returned, op.Outcome, op.Result = h.moment(at), outcome, r
}

func (h *History) moment(at int64) Moment {
	if at < h.now {
		panic(fmt.Sprintf("check: time goes back from %d ns to %d ns", h.now, at))
	}
	h.now = at
	h.seq++
	return Moment{At: at, Seq: h.seq}
}

// Add records an operation with its own times, which may be earlier than those already recorded.
func (h *History) Add(op Op) OpID {
	if op.Outcome == OK && (op.Result == nil || !op.Result.answers(op.Request)) {
		panic(fmt.Sprintf("check: a %T was answered with %T", op.Request, op.Result))
	}
	if op.Outcome != OK {
		op.Result = nil
	}
	h.ops = append(h.ops, op)
	return OpID(len(h.ops) - 1)
}

// DumpStore records the whole state of a replica's store, in key order, as an instantaneous
// linearizable read. At the end of a run, when the cluster is idle, it exposes every acknowledged
// write that was lost.
func (h *History) DumpStore(client int, at int64, from Replica, revision model.Revision, items []model.Item) OpID {
	id := h.Invoke(client, at, Range{})
	h.Return(id, at, Ranged{
		RangeResult: model.RangeResult{Items: items, Count: len(items), Revision: revision}, From: from,
	})
	return id
}

// DumpLog records all entries of a replica's log as an instantaneous linearizable read; see
// DumpStore. first is the log's first index; the entries before it were trimmed.
func (h *History) DumpLog(client int, at int64, first uint64, entries []Entry) OpID {
	if first > 1 {
		h.Return(h.Invoke(client, at, LogGet{Index: first - 1}), at, LogCompacted{First: first})
	}
	id := h.Invoke(client, at, Tail{From: first})
	h.Return(id, at, Entries{Entries: entries})
	return id
}
