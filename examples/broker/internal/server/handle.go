package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// request is a command together with the connection that it came from.
type request struct {
	*remoting.Command
	from *remoting.Conn
	// ctx is canceled when the connection closes.
	ctx context.Context
}

// brokerHandlers has the handlers of the requests that every broker serves, master or not.
var brokerHandlers = map[remoting.Code]func(*Broker, request) *remoting.Command{
	remoting.PullMessage:             (*Broker).pull,
	remoting.LitePullMessage:         (*Broker).pull,
	remoting.QueryConsumerOffset:     (*Broker).queryOffset,
	remoting.SearchOffsetByTimestamp: (*Broker).searchOffset,
	remoting.GetMaxOffset:            (*Broker).maxOffset,
	remoting.GetMinOffset:            (*Broker).minOffset,
	remoting.QueryMessage:            reserving((*Broker).queryByKey),
	remoting.ViewMessageByID:         reserving((*Broker).viewMessage),
	remoting.Heartbeat:               (*Broker).heartbeat,
	remoting.UnregisterClient:        (*Broker).unregister,
	remoting.GetConsumerListByGroup:  (*Broker).listMembers,
	remoting.CheckClientConfig:       (*Broker).checkClient,
	remoting.GetBrokerRuntimeInfo:    (*Broker).runtimeInfo,
	viewBrokerStats:                  (*Broker).viewStats,
	remoting.GetBrokerConfig:         (*Broker).configuration,
	updateBrokerConfig:               (*Broker).updateConfig,
	getTopicConfig:                   (*Broker).topicConfig,
	getAllTopicConfig:                reserving((*Broker).allTopicConfigs),
	getTopicStats:                    reserving((*Broker).topicStats),
	getSystemTopics:                  (*Broker).systemTopics,
	getEarliestStoreTime:             (*Broker).earliestStoreTime,
	endTransaction:                   (*Broker).endTransaction,
	getGroup:                         (*Broker).showGroup,
	getAllGroups:                     reserving((*Broker).listGroups),
	getConsumeStats:                  reserving((*Broker).consumeStats),
	getBrokerConsumeStats:            reserving((*Broker).brokerConsumeStats),
	getConsumeTimeSpan:               reserving((*Broker).consumeTimeSpan),
	getGroupsOfTopic:                 reserving((*Broker).groupsOfTopic),
	getTopicsOfGroup:                 reserving((*Broker).topicsOfGroup),
	getConsumerConnections:           reserving((*Broker).consumerConnections),
	getProducerConnections:           reserving((*Broker).producerConnections),
	getAllProducers:                  reserving((*Broker).allProducers),
	getConsumerOffsets:               (*Broker).consumerOffsets,
	getRunningInfo:                   (*Broker).runningInfo,
	consumeDirectly:                  (*Broker).consumeDirectly,
	remoting.DLedgerMetadata:         (*Broker).dledgerMetadata,
	remoting.DLedgerAppend:           (*Broker).dledgerAppend,
	remoting.DLedgerGet:              reserving((*Broker).dledgerGet),
}

// masterHandlers has the handlers of the requests that only the master serves.
var masterHandlers = map[remoting.Code]func(*master, request) *remoting.Command{
	remoting.SendMessage:             (*master).send,
	remoting.SendMessageV2:           (*master).send,
	remoting.SendBatchMessage:        (*master).send,
	remoting.ConsumerSendMessageBack: (*master).sendBack,
	remoting.UpdateConsumerOffset:    (*master).updateOffset,
	remoting.LockBatch:               (*master).lock,
	remoting.UnlockBatch:             (*master).unlock,
	remoting.CreateTopic:             (*master).createTopic,
	createTopicList:                  (*master).createTopicList,
	deleteTopic:                      (*master).deleteTopic,
	updateGroup:                      (*master).updateGroup,
	updateGroupList:                  (*master).updateGroupList,
	deleteGroup:                      (*master).deleteGroup,
	resetOffset:                      (*master).resetOffset,
	cloneGroupOffset:                 (*master).cloneOffsets,
	sendReply:                        (*master).reply,
	sendReplyV2:                      (*master).reply,
	addSlave:                         (*master).addSlave,
}

// service returns the handlers for the broker's ports.
func (b *Broker) service() remoting.Service {
	return b.guard(remoting.Service{
		Start: b.startSend, Handle: b.handle, Closed: b.disconnected, Memory: b.memory,
	})
}

func (b *Broker) disconnected(conn *remoting.Conn) {
	b.groups.disconnected(conn)
	b.requesters.Disconnected(conn)
	b.forwarding.disconnected(conn)
}

func (b *Broker) handle(ctx context.Context, from *remoting.Conn, command *remoting.Command) *remoting.Command {
	r := request{command, from, ctx}
	if command.Code == checkReplyAccounts {
		return done()
	}
	answer := b.dispatch(r)
	if command.Code == remoting.ConsumerSendMessageBack && answer.Code != remoting.Success {
		// The Go client treats any response as a success. Without a response it keeps the message.
		b.log.Warn("a consumer can't send a message back for a retry",
			"group", fmt.Sprintf("%.255s", command.Get("group")), "reason", answer.Remark)
		return nil
	}
	return answer
}

// dispatch executes a request here, or has the master execute it.
func (b *Broker) dispatch(r request) *remoting.Command {
	if r.Code == relayFor {
		return b.acceptRelay(r)
	}
	if b.forwards(r.from, r.Code) {
		return b.forward(r, b.forwarding.enqueue(r.from))
	}
	if do := brokerHandlers[r.Code]; do != nil {
		return do(b, r)
	}
	do, m := masterHandlers[r.Code], b.master.Load()
	switch {
	case do == nil:
		return remoting.Answer(remoting.NotSupported,
			"this broker does not know the request; see the README of examples/broker for what is supported")
	case m != nil:
		return do(m, r)
	case r.Code == remoting.UpdateConsumerOffset && b.standsBy():
		return b.commitOnSlave(r)
	default:
		return remoting.Answer(remoting.NotAvailable, "this broker is not the master, or not yet")
	}
}

// refusal converts an error to a response. The code tells clients what to do: they retry a send
// after every code except Illegal, here or at the next master.
func refusal(err error) *remoting.Command {
	code := remoting.SystemError
	switch {
	case errors.Is(err, node.ErrUncertain): // a retry may store the message twice
	case errors.Is(err, node.ErrBusy):
		code = remoting.SystemBusy
	case errors.Is(err, node.ErrTooLarge), errors.Is(err, message.ErrTooLong),
		errors.Is(err, names.ErrInvalid), errors.Is(err, errIllegal):
		code = remoting.Illegal
	case errors.Is(err, node.ErrNotLeader), errors.Is(err, node.ErrDiskFull), errors.Is(err, node.ErrClosed),
		errors.Is(err, node.ErrNotAdmitted), errors.Is(err, errNoSlave):
		code = remoting.NotAvailable
	case errors.Is(err, errForbidden):
		code = remoting.NoPermission
	case errors.Is(err, kv.ErrNotFound):
		code = remoting.QueryNotFound
	}
	return remoting.Answer(code, err.Error())
}

func done() *remoting.Command { return remoting.Answer(remoting.Success, "") }

// answerJSON returns a successful response with v as its JSON body.
func answerJSON(v any) *remoting.Command {
	body, err := json.Marshal(v)
	if err != nil {
		return refusal(err)
	}
	answer := done()
	answer.Body = body
	return answer
}

// decode reads a JSON body.
func (r request) decode(v any) *remoting.Command {
	if err := json.Unmarshal(r.Body, v); err != nil {
		return remoting.Answer(remoting.Illegal, "the body is not valid for this request: "+err.Error())
	}
	return nil
}

// decodeAtMost is decode for a body whose lists take much more memory than its text.
func (r request) decodeAtMost(limit int, v any) *remoting.Command {
	if len(r.Body) > limit {
		return illegal(fmt.Errorf("the body of this request has at most %d bytes, found %d", limit, len(r.Body)))
	}
	return r.decode(v)
}

// reserving wraps a handler whose answer can be large, and that waits for nothing but the disk.
func reserving(handle func(*Broker, request) *remoting.Command) func(*Broker, request) *remoting.Command {
	return func(b *Broker, r request) *remoting.Command {
		if !r.from.Reserve(r.Command) {
			return nil
		}
		return handle(b, r)
	}
}
