package rpc

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// types has one value of each type that travels.
func types() []Message {
	return []Message{
		&hello{}, &Welcome{}, &requestHead{}, &answerHead{}, &creditHead{}, &cancelHead{}, &Error{},
		&Empty{}, &Item{}, &PutArgs{}, &PutResult{}, &GetArgs{}, &GetResult{}, &DeleteArgs{},
		&DeleteResult{}, &RangeArgs{}, &RangeResult{}, &rangeOptions{}, &compare{}, &op{}, &txn{},
		&TxnArgs{}, &span{}, &opResult{}, &TxnResult{}, &CompactArgs{}, &RaiseRevisionArgs{}, &Gap{},
		&SwapArgs{}, &SwapResult{}, &AppendArgs{}, &AppendResult{}, &LogGetArgs{}, &Record{}, &TrimArgs{},
		&ExportArgs{}, &ExportPart{}, &LogFollowArgs{}, &LogPart{}, &TransferArgs{}, &member{},
		&MembersArgs{}, &MembersResult{}, &MemberChange{}, &ChangeArgs{}, &FormatArgs{}, &FormatResult{},
		&NodeStatus{}, &groupStatus{}, &HashArgs{}, &HashResult{}, &GrantArgs{}, &LeaseID{}, &RenewArgs{},
		&RenewResult{}, &RevokeArgs{}, &LeasesArgs{}, &LeasesResult{}, &Lease{}, &LeaseKey{},
		&sessionWrite{}, &WatchArgs{}, &WatchPart{}, &Event{}, &AppendBatchArgs{}, &EntryBody{},
		&AppendBatchResult{}, &EntryPlace{}, &AccessArgs{}, &AccessResult{}, &AccessRecord{}, &QuotaUse{},
		&ChangeAccessArgs{}, &ChangeAccessResult{}, &ReadStreamArgs{}, &StreamPage{}, &StreamsArgs{},
		&StreamList{}, &header{}, &Process{}, &Client{}, &UsageArgs{}, &UsageResult{}, &UsageRow{},
		&BusiestArgs{}, &BusiestResult{}, &Traffic{}, &KeyCount{}, &ClientCount{}, &LocksArgs{},
		&LocksResult{}, &Lock{}, &Waiter{}, &HoldersArgs{}, &HoldersResult{}, &Place{}, &DrainArgs{},
		&RevisionAtArgs{}, &RevisionAtResult{}, &NewGroup{}, &GroupInfo{}, &ClusterInfo{}, &DropGroupArgs{},
		&WaitStreamsArgs{}, &WaitStreamsResult{},
		&RecoverGroupArgs{}, &RestoreGroupArgs{}, &RestorePart{}, &ReportJobsArgs{}, &jobRun{},
	}
}

// fill fills a value with what comes to mind, so many pointers deep.
func fill(v reflect.Value, random *rand.Rand, deep int) {
	switch v.Kind() {
	case reflect.Struct:
		if at, ok := v.Addr().Interface().(*time.Time); ok {
			if random.IntN(4) > 0 {
				*at = time.Unix(0, int64(random.Uint64()))
			}
			return
		}
		for i := range v.NumField() {
			fill(v.Field(i), random, deep)
		}
		possible(v)
	case reflect.Pointer:
		if deep > 0 && random.IntN(3) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem(), random, deep-1)
		}
	case reflect.Slice:
		if random.IntN(4) > 0 {
			v.Set(reflect.MakeSlice(v.Type(), random.IntN(4), 4))
			for i := range v.Len() {
				fill(v.Index(i), random, deep)
			}
		}
	case reflect.String:
		v.SetString(string(make([]byte, random.IntN(40))))
	case reflect.Bool:
		v.SetBool(random.IntN(2) == 0)
	case reflect.Int64:
		if v.Type() == reflect.TypeFor[time.Duration]() {
			v.SetInt(random.Int64N(1<<40) * int64(time.Millisecond))
		} else {
			v.SetInt(int64(random.Uint64() >> random.IntN(64)))
		}
	case reflect.Interface: // the error of a fetch
		if err := []error{nil, model.ErrStreamDeleted, &model.OffsetError{First: 7}}[random.IntN(3)]; err != nil {
			v.Set(reflect.ValueOf(err))
		}
	case reflect.Int:
		v.SetInt(int64(random.Uint32()))
	default:
		v.SetUint(random.Uint64() >> random.IntN(64) & (1<<v.Type().Bits() - 1))
	}
}

// possible has a struct hold what its other fields say that it has, as only that travels.
func possible(v reflect.Value) {
	if found := v.FieldByName("Found"); found.IsValid() {
		found.SetBool(true)
	}
	if v.CanConvert(reflect.TypeFor[op]()) {
		if o := v.Addr().Convert(reflect.TypeFor[*op]()).Interface().(*op); o.Kind%2 == 0 {
			o.Kind, o.Stream, o.Headers, o.Retention = model.OpRange, "", nil, model.Retention{}
			o.Offset = 0
		} else {
			o.Kind, o.Range = model.OpAppend, model.RangeOptions{}
		}
	}
	if keep := v.FieldByName("KeepValue"); keep.IsValid() { // The client refuses such puts.
		keep.SetZero()
		v.FieldByName("KeepLease").SetZero()
	}
	if m, ok := v.Addr().Interface().(*model.Message); ok { // The client knows its store.
		m.Store = ""
		m.Consumer = ""
	}
	if page, ok := v.Addr().Interface().(*StreamPage); ok {
		for i := range page.Messages {
			page.Messages[i].Stream = page.Info.Name
		}
	}
	if fetch, ok := v.Addr().Interface().(*model.StreamFetch); ok { // The client knows the names.
		for i := range fetch.Messages {
			fetch.Messages[i].Stream = ""
		}
	}
	if r := v.FieldByName("Reservation"); r.IsValid() { // It travels only in TxnArgs.
		r.SetZero()
	}
	if args, ok := v.Addr().Interface().(*TxnArgs); ok {
		spans := []model.Span{{From: []byte("a"), To: []byte("b")}, {From: []byte("c")}}
		args.Txn.Reservation = model.Reservation{ID: 7, TTL: time.Second, Spans: spans}
	}
	if operator := v.FieldByName("Operator"); operator.IsValid() {
		operator.SetUint(operator.Uint() &^ flagBit)
	}
}

// empty returns a new message of the same type.
func empty(m Message) Message { return reflect.New(reflect.TypeOf(m).Elem()).Interface().(Message) }

func encoded(m Message) []byte {
	f := newFrame(0, m, nil)
	return f.head()
}

// Durations travel in milliseconds. The library's own encoding of them, in nanoseconds, is
// replaced.
func init() {
	msgpack.Register(time.Duration(0), func(e *msgpack.Encoder, v reflect.Value) error {
		return e.EncodeUint(uint64(v.Interface().(time.Duration).Milliseconds()))
	}, nil)
}

// The protocol sends a time as Unix nanoseconds, and the zero time as nil.
func init() {
	msgpack.Register(time.Time{}, func(e *msgpack.Encoder, v reflect.Value) error {
		if at := v.Interface().(time.Time); !at.IsZero() {
			return e.EncodeInt(at.UnixNano())
		}
		return e.EncodeNil()
	}, nil)
}

// byReflection returns the library's own encoding of a struct's fields.
func byReflection(t *testing.T, m Message) []byte {
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	e.UseArrayEncodedStructs(true)
	e.UseCompactInts(true)
	require.NoError(t, e.Encode(m))
	return b.Bytes()
}

// asDeclared reports whether a message has all fields of its struct, and no more.
func asDeclared(m Message) bool {
	switch m.(type) {
	case *GetArgs, *GetResult, *DeleteArgs, *RangeArgs, *RangeResult, *rangeOptions, *compare, *op, *txn,
		*TxnArgs, *opResult, *TxnResult, *SwapResult, *WaitStreamsArgs, *WaitStreamsResult, *ReportJobsArgs, *jobRun,
		*ReadStreamArgs, *StreamPage, *StreamsArgs, *StreamList, *LocksResult, *Lock, *Waiter, *HoldersResult,
		*NodeStatus:
		return false
	}
	return true
}

func TestAStatusKeepsAPlaceThatRelease011Fills(t *testing.T) {
	const place = 18
	status := &NodeStatus{ID: "n1", Auth: true, Problems: []model.Problem{{Code: "disk_low"}}}
	var fields []any
	require.NoError(t, msgpack.Unmarshal(encoded(status), &fields))
	require.Len(t, fields, place+2)
	require.Nil(t, fields[place])

	fields[place] = []any{"0.6", "a reason", []string{"an event"}}
	released, err := msgpack.Marshal(fields)
	require.NoError(t, err)
	got := new(NodeStatus)
	require.NoError(t, decode(released, got, answerShape))
	require.Equal(t, status, got)
}

func TestEverythingComesBackAsItWas(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 3))
		for _, sample := range types() {
			m := empty(sample)
			fill(reflect.ValueOf(m).Elem(), random, 4)
			b := encoded(m)
			if asDeclared(m) {
				require.Equal(t, byReflection(t, m), b, "seed %d, %T", seed, m)
			}
			got := empty(m)
			require.NoError(t, decode(b, got, requestShape), "%T", m)
			require.Equal(t, m, got, "seed %d", seed)
			for n := range b {
				require.ErrorIs(t, decode(b[:n], got, requestShape), ErrMalformed)
			}
			require.ErrorIs(t, decode(append(b, 0xc0), got, requestShape), ErrMalformed)
		}
	}
}

// TestSendingOnlyReads: a program may send the same transaction from many goroutines. The race
// detector sees writes.
func TestSendingOnlyReads(t *testing.T) {
	for _, m := range types() {
		fill(reflect.ValueOf(m).Elem(), rand.New(rand.NewPCG(1, 3)), 4)
		var other []byte
		var sender sync.WaitGroup
		sender.Go(func() { other = encoded(m) })
		b := encoded(m)
		sender.Wait()
		require.Equal(t, b, other)
	}
}

// The bytes of hot requests, which other implementations rely on.
func TestTheBytesOfAPut(t *testing.T) {
	b := encoded(&PutArgs{Key: []byte("k"), Value: []byte("v")})
	require.Equal(t, []byte{0x93, 0xc4, 1, 'k', 0xc4, 1, 'v', 0}, b)
	b = encoded(&requestHead{ID: 1, Verb: VerbPut, Millis: 300, Group: "kv"})
	require.Equal(t, []byte{0x98, 1, 1, 0xcd, 1, 44, 0xa2, 'k', 'v', 0, 0xc0, 0xc2, 0}, b)
}

// One item of a range may be kept for long, and does not keep the others.
func TestElementsHaveTheirOwnMemory(t *testing.T) {
	sent := RangeResult{Items: []model.Item{{Key: []byte("a"), Value: []byte("1")}, {Key: []byte("b"), Value: []byte("2")}}}
	b := encoded(&sent)
	var got RangeResult
	require.NoError(t, decode(b, &got, answerShape))
	clear(b)
	require.Equal(t, sent, got)
}

func TestFieldsMayBeAddedAtTheEnd(t *testing.T) {
	var got PutArgs
	require.NoError(t, decode([]byte{0x92, 0xc4, 1, 'k', 0xc4, 1, 'v'}, &got, requestShape))
	require.Equal(t, PutArgs{Key: []byte("k"), Value: []byte("v")}, got)
	require.NoError(t, decode([]byte{0x95, 0xc4, 1, 'k', 0xc4, 1, 'v', 0, 0x92, 1, 2, 0xa1, 'x'}, &got, requestShape))
	require.Equal(t, "k", string(got.Key))
}

func TestHostileShapes(t *testing.T) {
	deep := make([]byte, 1<<20)
	for i := range deep {
		deep[i] = 0x91
	}
	for name, b := range map[string][]byte{
		"empty":               nil,
		"nested without end":  deep,
		"nested too deep":     append(bytes.Repeat([]byte{0x91}, maxDepth+1), 0x90),
		"an array of a lie":   {0xdd, 0x00, 0x10, 0x00, 0x00},
		"an array too long":   append([]byte{0xdd, 0x00, 0x01, 0x00, 0x00}, make([]byte, 1<<16)...),
		"bytes of a lie":      {0xc6, 0xff, 0xff, 0xff, 0xff},
		"text of a lie":       {0xdb, 0xff, 0xff, 0xff, 0xff},
		"a short text":        {0xa5, 'x'},
		"a map":               {0x80},
		"a map of a lie":      {0xdf, 0xff, 0xff, 0xff, 0xff},
		"an extension":        {0xd4, 1, 1},
		"an extension of lie": {0xc9, 0xff, 0xff, 0xff, 0xff, 1},
		"a float":             {0xcb, 0, 0, 0, 0, 0, 0, 0, 0},
		"the type never used": {0xc1},
		"two values":          {0xc0, 0xc0},
		"half a number":       {0xcf, 1, 2},
		"half a length":       {0xc5, 1},
	} {
		var got TxnArgs
		require.ErrorIs(t, decode(b, &got, requestShape), ErrMalformed, name)
	}
	for name, b := range map[string][]byte{
		"a number for an array": {5},
		"text for operations":   {0x93, 0xa1, 'x', 0xa1, 'x', 0xa1, 'x'},
		"a negative lease":      {0x93, 0x90, 0x91, 0x94, 1, 0xc0, 0xc0, 0xff, 0x90},
		"a kind over a byte":    {0x93, 0x90, 0x91, 0x94, 0xcd, 1, 1, 0xc0, 0xc0, 0x00, 0x90},
		"a truth for a number":  {0x93, 0x90, 0x91, 0x91, 0xc3, 0x90},
		"a number for text":     {0x93, 0x90, 0x91, 0x92, 1, 7, 0x90},
		"an array for a number": {0x93, 0x91, 0x95, 0x90, 1, 0xc0, 1, 0xc0, 0xc0, 0xc0},
	} {
		var got TxnArgs
		require.ErrorIs(t, decode(b, &got, requestShape), ErrMalformed, name)
	}
}

func TestTheLargestTransactionPasses(t *testing.T) {
	const ops = 1 << 14
	args := TxnArgs{Txn: model.Txn{Success: make([]model.Op, ops)}}
	for i := range args.Success {
		args.Success[i] = model.Op{Kind: 1, Key: []byte("key"), Value: []byte("value")}
	}
	b := encoded(&args)
	var got TxnArgs
	require.NoError(t, decode(b, &got, requestShape))
	require.Len(t, got.Success, ops)
}

func TestNumbersThatDoNotFit(t *testing.T) {
	var r Record
	require.NoError(t, decode([]byte{0x95, 1, 1, 1, 1, 0xd3, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfe}, &r, requestShape))
	require.Equal(t, int64(-2), r.Time)
	require.NoError(t, decode([]byte{0x93, 1, 1, 0xd0, 9}, &r, requestShape), "a signed number that fits")
	require.Equal(t, Record{Index: 1, Term: 1, Kind: 9}, r, "nothing is left of what was there")
	require.ErrorIs(t, decode([]byte{0x95, 1, 1, 1, 1, 0xcf, 0xff, 0, 0, 0, 0, 0, 0, 0}, &r, requestShape), ErrMalformed)
	var leader MembersArgs
	require.ErrorIs(t, decode([]byte{0x91, 7}, &leader, requestShape), ErrMalformed)
}

func FuzzDecode(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 3))
	for i, sample := range types() {
		fill(reflect.ValueOf(sample).Elem(), random, 4)
		f.Add(uint8(i), encoded(sample))
	}
	all := types()
	f.Fuzz(func(t *testing.T, which uint8, b []byte) {
		got := empty(all[int(which)%len(all)])
		if err := decode(b, got, requestShape); err != nil {
			require.ErrorIs(t, err, ErrMalformed)
			return
		}
		again := encoded(got)
		if asDeclared(got) {
			require.Equal(t, byReflection(t, got), again)
		}
		second := empty(got)
		require.NoError(t, decode(again, second, requestShape))
		require.Equal(t, got, second)
	})
}

func TestGroupsTakeTurnsInAFullQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSemaphore(1)
		b.take(1, "a", nil, nil)
		served := make(chan string)
		for _, name := range []string{"a1", "a2", "a3", "b1", "c1", "b2"} {
			go func() {
				b.take(1, name[:1], nil, nil)
				served <- name
			}()
			synctest.Wait()
		}
		for _, name := range []string{"a1", "a2", "b1", "c1", "a3", "b2"} {
			b.give(1)
			require.Equal(t, name, <-served)
		}
	})
}

func TestGroupsWithOneCallerEachDoNotStarveOneWithTwo(t *testing.T) {
	b := newSemaphore(1)
	for _, group := range []string{"a", "a", "b", "c"} {
		b.enqueue(&claim{group: group})
	}
	served := map[string]int{}
	for range 10 {
		group := b.waiting[0].group
		b.waiting = b.waiting[1:]
		served[group]++
		if group != "a" {
			b.enqueue(&claim{group: group})
		}
	}
	require.Equal(t, 2, served["a"])
}

func TestABudgetIsFairAndCanBeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSemaphore(10)
		n, ok := b.take(100, "g", nil, nil)
		require.True(t, ok)
		require.Equal(t, 10, n, "more than all is all")
		stop := make(chan struct{})
		left := make(chan bool)
		go func() {
			_, ok := b.take(8, "g", nil, stop)
			left <- ok
		}()
		waiting := func(n int) func() bool {
			return func() bool {
				b.mu.Lock()
				defer b.mu.Unlock()
				return len(b.waiting) == n
			}
		}
		require.Eventually(t, waiting(1), 1e10, 1e5)
		small := make(chan bool)
		go func() {
			_, ok := b.take(1, "g", nil, nil)
			small <- ok
		}()
		require.Eventually(t, waiting(2), 1e10, 1e5)
		b.give(5)
		require.True(t, waiting(2)(), "nobody overtakes")
		close(stop)
		require.False(t, <-left)
		require.True(t, <-small)
		b.mu.Lock()
		defer b.mu.Unlock()
		require.Equal(t, 4, b.left)
	})
}

// TestAListOfNothingIsRefused: an element that is left out takes a byte here and hundreds in
// memory.
func TestAListOfNothingIsRefused(t *testing.T) {
	status := []byte{0x98, 0xa0, 0, 0xa0, 0xa0, 0xa0, 0xa0, 0xa0, 0xdd, 0, 0x10, 0, 0} // 8 fields, the last a list of 2^20 groups
	status = append(status, bytes.Repeat([]byte{0xc0}, 1<<20)...)
	var s NodeStatus
	err := decode(status, &s, answerShape)
	require.ErrorIs(t, err, ErrMalformed)
	require.ErrorContains(t, err, "1048576 elements in 1048576 bytes")
}
