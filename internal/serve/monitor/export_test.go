package monitor

import "github.com/ledgerkv/ledgerkv/internal/store/kvmachine"

// BeforeConsumerScan makes every later scan call f first.
func (m *Monitor) BeforeConsumerScan(f func()) {
	m.summarize = func(machine *kvmachine.Machine) (ConsumerSummary, error) {
		f()
		return summarizeConsumers(machine)
	}
}
