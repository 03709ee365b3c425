package workers

import (
	"bytes"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

// The scheduler and an executor exchange a claimList and a report. Each is an array, which a reader accepts only with
// exactly these fields. Further fields are in a map that follows the array. Release 0.4 stored no map.

// claim permits one executor to make one attempt. ID, Size and Due locate a parked message.
type claim struct {
	Number, Offset, ID uint64
	Size               int
	Due                int64
	Attempt            int
	// Trial means that no other suspect of a crash may run in the process meanwhile.
	Trial bool
}

// claimList has all unsettled claims of an executor, by ascending number.
type claimList struct {
	Generation uint64
	Claims     []claim
	More       moreClaims `msgpack:"-"`
}

type moreClaims struct {
	// Canceled has the numbers of the claims whose handlers are to be interrupted.
	Canceled []uint64 `msgpack:",omitempty"`
	// KeysFrom is that of the record. It applies to the messages that are not parked.
	KeysFrom consumerkeys.KeysFrom `msgpack:",omitempty"`
}

func (l *claimList) encode() []byte { return append(encodeCompact(l), encode(&l.More)...) }

func decodeClaims(key, value []byte) (l claimList, err error) {
	err = decodeBoth(key, value, &l, &l.More)
	return l, err
}

// outcome is how a claim has ended.
type outcome struct {
	Claim  uint64
	Result policy.Result
	Error  string
	Snooze time.Duration `msgpack:"-"`
	// Interrupted is set if the result is Returned, although the handler may have been called.
	Interrupted bool `msgpack:"-"`
}

// report is what an executor tells the scheduler.
type report struct {
	// Limit is how many claims the executor wants to have. It is 0 once the executor is stopping.
	Concurrency, Limit int
	// Left means that no handler is running, or ever will be.
	Left     bool
	Outcomes []outcome
	More     moreReport `msgpack:"-"`
}

type moreReport struct {
	// Grace is how long the executor's handlers may outlast its lease.
	Grace time.Duration `msgpack:",omitempty"`
	// Exact replaces the results of outcomes, and has the durations of the snoozed ones.
	Exact []exactResult `msgpack:",omitempty"`
	// Interrupted has the indexes of the outcomes with that flag.
	Interrupted []int `msgpack:",omitempty"`
	// ReadsKeysFrom is set unless the executor is of release 0.12.
	ReadsKeysFrom bool `msgpack:",omitempty"`
}

type exactResult struct {
	_msgpack struct{} `msgpack:",as_array"` //lint:ignore U1000 The codec reads the tag.
	// Index refers to report.Outcomes.
	Index  int
	Result policy.Result
	Snooze time.Duration
}

func (r *report) add(o outcome) {
	if o.Result == policy.Snoozed {
		r.More.Exact = append(r.More.Exact, exactResult{Index: len(r.Outcomes), Result: o.Result, Snooze: o.Snooze})
	}
	if o.Interrupted {
		r.More.Interrupted = append(r.More.Interrupted, len(r.Outcomes))
	}
	r.Outcomes = append(r.Outcomes, o)
}

func (r *report) encode() []byte { return append(encodeCompact(r), encode(&r.More)...) }

func decodeReport(key, value []byte) (r report, err error) {
	err = decodeBoth(key, value, &r, &r.More)
	for _, exact := range r.More.Exact {
		if 0 <= exact.Index && exact.Index < len(r.Outcomes) {
			r.Outcomes[exact.Index].Result = exact.Result
			r.Outcomes[exact.Index].Snooze = exact.Snooze
		}
	}
	for _, i := range r.More.Interrupted {
		if 0 <= i && i < len(r.Outcomes) {
			r.Outcomes[i].Interrupted = true
		}
	}
	return r, err
}

// decodeBoth decodes a value and the one that follows it, if there is one.
func decodeBoth(key, value []byte, first, second any) error {
	reader := bytes.NewReader(value)
	decoder := msgpack.GetDecoder()
	defer msgpack.PutDecoder(decoder)
	decoder.Reset(reader)
	err := decoder.Decode(first)
	if err == nil && reader.Len() > 0 {
		err = decoder.Decode(second)
	}
	return damaged(key, err)
}
