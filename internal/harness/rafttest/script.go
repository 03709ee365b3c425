package rafttest

import (
	"fmt"
	"strings"
)

// Run executes a script of commands and their expected output. It returns a copy of the script in
// which each command's actual output replaces the expected output. The result equals the script if
// all output was as expected. A line that begins with "> " is a command. The lines below a command,
// up to an empty line, are that command's output. Everything else is a comment. Run fails if an
// invariant is violated or the script is invalid.
//
// In the commands below, D is a duration, N is a node, L is a link N->N, P is a leader priority,
// and I(tT) is the entry with index I and term T. Clocks advance and messages are delivered only as
// the result of a command.
//
//	cluster N... [leader=N] [learners=N,N] [spare=N,N] [priority=N:P] [append=BYTES]
//	        [inflight=BYTES] [messages=COUNT] [uncommitted=BYTES] [logonly] [lease=D] [quiet=D]
//	                  leader: already elected; spare: nodes without a configuration
//	elect N           advance only N's clock until it requests votes, then settle
//	tick D [N...]     advance clocks in ticks of 10 ms; nothing is delivered
//	jump D [N...]     advance clocks by D in a single tick
//	run D             advance all clocks, and settle after each tick
//	settle [trace]    take, sync and deliver everything until nothing is left; trace shows the messages
//	take N            process N's next output, without making it durable
//	sync N [COUNT]    make the oldest outputs durable
//	deliver [L] [TYPE] [COUNT], drop …, repeat …
//	                  deliver, drop or duplicate the matching messages in flight
//	propose N [COUNT] [size=BYTES], read N, forward N, lease N, transfer N N, resign N REASON
//	unreachable N N, unreadable N N [image]
//	change N [learner:N] [auto:N[:N]] [voter:N[:ADDRESS]] [remove:N] [promote:N] [demote:N]
//	       [address:N:ADDRESS] [priority:N:P] [seen=I(tT)]
//	                  auto: a learner that is promoted automatically and then replaces the second node
//	                  seen: only if that configuration is still active
//	cut L|N, heal     drop all messages on a link, or on all links of a node, from now on
//	crash N, kill N, restart N, compact N INDEX, install N, fail N
//	                  kill: the peers' connections to N break
//	                  install, fail: complete or fail the pending installation
//	stall N           stop or resume syncing N's disk during settle
//	wake N
//	slow N [no]       tell N's core that its disk is stalled, or has recovered
//	full N [no]       fill N's disk so that it refuses a leader's data, or free it, and tell its core
//	status [N...], peers N, log N, network
func Run(script string) (string, error) {
	var out strings.Builder
	s := &scriptRunner{}
	lines := strings.Split(script, "\n")
	for n := 0; n < len(lines); n++ {
		out.WriteString(lines[n])
		if n < len(lines)-1 {
			out.WriteString("\n")
		}
		command, ok := strings.CutPrefix(lines[n], "> ")
		if !ok {
			continue
		}
		if err := s.execute(strings.Fields(command)); err != nil {
			return out.String(), fmt.Errorf("line %d: %s: %w", n+1, command, err)
		}
		out.WriteString(s.flush())
		for n+1 < len(lines) && lines[n+1] != "" && !strings.HasPrefix(lines[n+1], "> ") {
			n++
		}
	}
	return out.String(), nil
}
