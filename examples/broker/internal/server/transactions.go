package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/pending"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

const (
	// endTransaction is a producer's decision, and checkTransaction the broker's request for one. Both
	// are one-way.
	endTransaction   remoting.Code = 37
	checkTransaction remoting.Code = 39
)

// The states of a transaction, in a message's system flag and in a decision.
const (
	transactionUnknown  = 0
	transactionPrepared = 4
	transactionCommit   = 8
	transactionRollback = 12
	// inTransaction are the bits that hold the state.
	inTransaction = 12
)

// The properties of a half message.
const (
	producerGroupProperty = "PGROUP"
	checkTimesProperty    = "TRANSACTION_CHECK_TIMES"
	checkImmunityProperty = "CHECK_IMMUNITY_TIME_IN_SECONDS"
)

// abandonedTopic receives the half messages that are still undecided after transactionCheckMax checks.
const abandonedTopic = "TRANS_CHECK_MAX_TIME_TOPIC"

var errTransactionFlag = fmt.Errorf("%w: only a half message, with TRAN_MSG=true, has a transaction state in sysFlag, "+
	"and that state is prepared (4)", errIllegal)

func isHalf(msg *message.Message) bool {
	return strings.EqualFold(msg.Properties.Get(message.TransactionFirst), "true")
}

// halfOf checks a half message, and returns its header and the time of its first check.
func halfOf(
	c config.Pending, send *remoting.Command, msg *message.Message, now time.Time,
) (h pending.Header, due time.Time, err error) {
	h = pending.Header{
		Topic: msg.Topic, Transaction: msg.Properties.Get(message.UniqueKey),
		Group: cmp.Or(msg.Properties.Get(producerGroupProperty), send.Get("producerGroup", "a")),
	}
	switch {
	case c.RejectTransactions:
		return h, due, fmt.Errorf("%w: this broker accepts no transactions, because rejectTransactionMessage=true",
			errForbidden)
	case msg.SysFlag&inTransaction&^transactionPrepared != 0:
		return h, due, errTransactionFlag
	case len(h.Transaction) > pending.MaxName:
		return h, due, fmt.Errorf("%w: a transaction's UNIQ_KEY has at most %d bytes", errIllegal, pending.MaxName)
	case hasTimer(msg.Properties):
		return h, due, fmt.Errorf("%w: a transactional message cannot have a timer", errIllegal)
	}
	if err := names.Group(h.Group); err != nil {
		return h, due, fmt.Errorf("a transaction needs a producer group: %w", err)
	}
	msg.Properties = msg.Properties.With(producerGroupProperty, h.Group) // clients dispatch a check by it
	// As in RocketMQ, an immunity that is shorter than the timeout, or no number, has no effect.
	seconds, _ := strconv.ParseInt(msg.Properties.Get(checkImmunityProperty), 10, 32)
	return h, now.Add(max(c.Timeout, time.Duration(seconds)*time.Second)), nil
}

// endTransaction applies a producer's decision. Any broker does that, since a producer can have an
// outdated route, and the store accepts only the first decision.
func (b *Broker) endTransaction(r request) *remoting.Command {
	fields := numbers{of: r.Command}
	claim := pending.Claim{
		ID: fields.get(0, 0, math.MaxInt64, "commitLogOffset"), Group: r.Get("producerGroup"),
		Transactions: [2]string{r.Get("transactionId"), r.Get("msgId")},
	}
	state := fields.int32("commitOrRollback")
	if err := cmp.Or(fields.err, names.Group(claim.Group)); err != nil {
		return refusal(err)
	}
	switch state {
	case transactionUnknown:
		if m := b.master.Load(); m != nil && r.Get("fromTransactionCheck") == "true" {
			m.pending.Undecided(claim)
		}
		return done()
	case transactionCommit, transactionRollback:
	default:
		return illegal(fmt.Errorf("expected 0, 8 or 12 in commitOrRollback, found %d", state))
	}
	// A producer may disconnect right after its last decision.
	ctx, cancel := context.WithTimeout(b.open, pendingTimeout)
	defer cancel()
	err := pending.Decide(ctx, b.store, claim, state == transactionCommit)
	if errors.Is(err, pending.ErrDecided) {
		return remoting.Answer(remoting.SystemError, err.Error())
	}
	if err != nil {
		return refusal(err)
	}
	return done()
}

// producerToCheck returns a function that sends a check to one of a group's producers, or nil if none
// is connected.
func (m *master) producerToCheck(group string) func(context.Context, pending.Message) error {
	producer := m.groups.producers.Pick(group)
	if rand.N(2) == 0 { // with strict round robin, a transaction could always get the same broken producer
		producer = m.groups.producers.Pick(group)
	}
	if producer == nil {
		return nil
	}
	return func(ctx context.Context, half pending.Message) error {
		producer, err := m.permittedProducer(producer, group, half.Topic)
		if err != nil {
			return err
		}
		check := &remoting.Command{Code: checkTransaction, Body: recordToCheck(half)}
		check.Set("topic", half.Topic).Set("bname", m.config.Name).
			Set("commitLogOffset", half.ID).Set("tranStateTableOffset", 0).
			Set("offsetMsgId", message.ID(m.host, half.ID)).
			Set("msgId", half.Transaction).Set("transactionId", half.Transaction)
		// A producer that does not read must not delay the end of this master's term.
		defer context.AfterFunc(ctx, producer.Close)()
		return producer.Tell(check)
	}
}

// recordToCheck returns a half message as a producer receives it in a check.
func recordToCheck(half pending.Message) []byte {
	record := half.Record
	if msg, _, err := message.Decode(record); err == nil {
		msg.Properties = msg.Properties.With(checkTimesProperty, strconv.Itoa(half.Check))
		if numbered, err := msg.Append(nil); err == nil { // otherwise the properties are full
			record = numbered
		}
	}
	message.SetPosition(record, half.ID)
	return record
}

// clearTransaction turns a message that a consumer sends back into a plain message. A committed
// message keeps TRAN_MSG, and Java clients before 4.6.1 copy it to the retry.
func clearTransaction(msg *message.Message) {
	if msg.Reconsumed > 0 && isHalf(msg) {
		msg.Properties, msg.SysFlag = msg.Properties.With(message.TransactionFirst, ""), msg.SysFlag&^inTransaction
	}
}
