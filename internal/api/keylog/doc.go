// Package keylog keeps the keys that LedgerKV's errors name out of logs. A caller gets an error that shows its keys,
// and may return it from a handler, whose failure is then logged. An error that names keys must quote them, and
// embed [Mark] or come from [Errorf].
package keylog
