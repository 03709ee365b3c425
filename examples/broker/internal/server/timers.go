package server

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
)

// The properties of a timer message. If it has several, the first one listed here applies.
const (
	timerDelaySeconds = "TIMER_DELAY_SEC"
	timerDelayMillis  = "TIMER_DELAY_MS"
	timerDeliverAt    = "TIMER_DELIVER_MS"
	// timerCancel names a timer to cancel.
	timerCancel = "TIMER_DEL_UNIQKEY"
)

// timerProperty returns the property that sets a message's timer, or empty strings. As in RocketMQ, a
// delay level overrides a timer.
func timerProperty(p message.Properties) (name, value string) {
	if delayLevelOf(p) > 0 {
		return "", ""
	}
	for _, name := range [...]string{timerCancel, timerDelaySeconds, timerDelayMillis, timerDeliverAt} {
		if value := p.Get(name); value != "" {
			return name, value
		}
	}
	return "", ""
}

func hasTimer(p message.Properties) bool {
	name, _ := timerProperty(p)
	return name != ""
}

// withoutDelay returns properties that neither have a delay level nor set a timer.
func withoutDelay(p message.Properties) message.Properties {
	return p.With(message.DelayLevel, "").
		With(timerDelaySeconds, "").With(timerDelayMillis, "").With(timerDeliverAt, "")
}

// timerOf returns when a message is due, or the zero time if it is to be delivered now.
func timerOf(c config.Pending, p message.Properties, now time.Time) (time.Time, error) {
	name, value := timerProperty(p)
	switch {
	case name == "":
		return time.Time{}, nil
	case name == timerCancel:
		return time.Time{}, fmt.Errorf("%w: a timer message cannot be canceled", errIllegal)
	case !c.Timers:
		return time.Time{}, errors.New("this broker accepts no timer messages, because timerWheelEnable=false")
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("%w: expected a number in the property %s, found %.40q", errIllegal, name, value)
	}
	unit, from := time.Millisecond, now
	switch name {
	case timerDelaySeconds:
		unit = time.Second
	case timerDeliverAt:
		n, from = max(n, 0)-now.UnixMilli(), time.UnixMilli(now.UnixMilli())
	}
	if n <= 0 {
		return time.Time{}, nil
	}
	if n > int64(c.MaxDelay/unit) {
		return time.Time{}, fmt.Errorf("%w: %s=%s is later than timerMaxDelaySec=%d allows",
			errIllegal, name, value, int64(c.MaxDelay/time.Second))
	}
	return from.Add(time.Duration(n) * unit), nil
}
