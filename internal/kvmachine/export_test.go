package kvmachine

// For tests from outside, which have the generator of commands.
var (
	AppendResult = appendResult
	DecodeResult = decodeResult
)
