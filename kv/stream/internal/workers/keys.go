package workers

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

// Keys is the prefix of a consumer's keys.
type Keys string

// These follow the prefix. All keys whose number grows with the messages are under workDir.
const (
	recordName = "offset"
	countDir   = "count/"
	pausedName = consumerkeys.PausedName
	workDir    = "work/"
	stateName  = workDir + "state"
	bodyDir    = consumerkeys.BodyDir
	claimsDir  = workDir + "claims/"
	deadDir    = consumerkeys.DeadDir
	dueDir     = workDir + "due/"
	laneDir    = workDir + "lane/"
	// clockName is that of a stream; see askClock.
	clockName = "clock"

	// The scheduler watches liveDir.
	liveDir    = workDir + "live/"
	ackDir     = liveDir + "ack/"
	cancelDir  = liveDir + "cancel/"
	hurryDir   = liveDir + "hurry/"
	memberDir  = liveDir + "member/"
	reportDir  = liveDir + "report/"
	reserveDir = liveDir + "reserve/"
	trialDir   = liveDir + "trial/"
	wakeName   = liveDir + "wake"
)

func (k Keys) key(name string) []byte { return []byte(string(k) + name) }

// numberBytes is the size of a number in a key.
const numberBytes = 16

func appendNumber(key []byte, n uint64) []byte {
	var raw [numberBytes / 2]byte
	binary.BigEndian.PutUint64(raw[:], n)
	return hex.AppendEncode(key, raw[:])
}

// numbered leaves capacity for a second number.
func (k Keys) numbered(dir string, n uint64) []byte {
	key := make([]byte, 0, len(k)+len(dir)+2*numberBytes+1)
	return appendNumber(append(append(key, k...), dir...), n)
}

func (k Keys) part(id uint64, n int) []byte {
	return strconv.AppendInt(append(k.numbered(bodyDir, id), '/'), int64(n), 16)
}

func (k Keys) due(at int64, id uint64) []byte {
	return appendNumber(append(k.numbered(dueDir, uint64(at)), '/'), id)
}

func (k Keys) queued(lane string, n uint64) []byte { return k.numbered(laneDir+lane+"/", n) }

// laneOf returns the name of a message key's lane, or "" if there is no key.
func laneOf(key []byte) string {
	if len(key) == 0 {
		return ""
	}
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:16])
}

// record is the consumer record of package stream, as the scheduler writes it.
type record struct {
	Generation   uint64    `json:"generation"`
	Offset       *uint64   `json:"offset"`
	Skipped      uint64    `json:"skipped,omitzero"`
	Error        string    `json:"error,omitzero"`
	FailingSince time.Time `json:"failing_since,omitzero"`
	Work         *progress `json:"work"`

	KeysFrom consumerkeys.KeysFrom `json:"keys_from,omitzero"`
}

// progress is the part of a record that only workers have.
type progress struct {
	// Ahead counts the messages above the offset that are finished or parked.
	Ahead    uint64 `json:"ahead"`
	Reset    bool   `json:"reset,omitzero"`
	Deleting bool   `json:"deleting,omitzero"`
}

// The values of state.Format. Their layout is the same, but release 0.12 refuses guardedFormat; see idempotency.go.
const format, guardedFormat = 1, 2

// state is what the next scheduler needs besides the claims.
type state struct {
	Format int
	// Next is the first offset that has not entered the window.
	Generation, Next uint64
	// Open has the window's offsets as pairs: the distance from the end of the last run, and a length.
	Open []uint64
	// LastID and LastClaim are the last numbers given to a parked message and to a claim.
	LastID, LastClaim uint64
	// Lanes counts the stored lanes.
	Lanes int
}

// status names the counter that includes a parked message.
type status string

const (
	delayed  status = "delayed"
	waiting  status = "waiting"
	retrying status = "retrying"
	dead     status = "dead"
)

// ticket describes a message. That of a parked message is in dueDir, in deadDir or in a lane's queue.
type ticket struct {
	// ID is 0 until the message is parked. From then on, Size is that of its encoded copy.
	ID     uint64
	Offset uint64
	Size   int
	Status status
	// Due is in Unix microseconds. For a dead letter, it is the time of the last failure.
	Due  int64
	Lane string `msgpack:",omitempty"`
	// Outside is set until a delayed or resent message has taken its place in its lane.
	Outside bool `msgpack:",omitempty"`
	// Held is the Unix microsecond until which an instance that has lost its lease may still be running the handler.
	Held int64 `msgpack:",omitempty"`
	// Replaced is set if Due counts from when the message was read, because the message's time was in the future.
	Replaced *logDelay `msgpack:",omitempty"`
	// Error describes the last failure.
	Error string `msgpack:",omitempty"`
	policy.Job
}

// body is the copy of a parked message.
type body struct {
	Revision model.Revision
	Time     int64
	Key      []byte
	Headers  []model.Header
	Body     []byte
}

// encode writes structs as maps, and encodeCompact as arrays.
func encode(value any) []byte        { return marshal(value, false) }
func encodeCompact(value any) []byte { return marshal(value, true) }

func marshal(value any, arrays bool) []byte {
	var buffer bytes.Buffer
	encoder := msgpack.GetEncoder()
	defer msgpack.PutEncoder(encoder)
	encoder.Reset(&buffer)
	encoder.UseCompactInts(true)
	encoder.UseArrayEncodedStructs(arrays)
	if err := encoder.Encode(value); err != nil {
		panic(err) // All types of this file can be encoded.
	}
	return buffer.Bytes()
}

func decode(key, value []byte, pointer any) error {
	return damaged(key, msgpack.Unmarshal(value, pointer))
}

// damaged describes an error in decoding a key's value, if there is one.
func damaged(key []byte, err error) error {
	if err != nil {
		return fmt.Errorf("stream: key %q is missing or damaged; restore it, or delete the consumer: %w", key, err)
	}
	return nil
}

const maxErrorBytes = 1 << 10

func errorText(err error) string {
	text := fmt.Sprint(err)
	return strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "?")
}
