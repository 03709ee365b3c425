package kvlimit

// Limits of streams. They are part of the format of log entries, so they cannot be configured. A
// message's body is limited by the maximum size of a log entry.
const (
	// MaxStreams is how many streams a store can have.
	MaxStreams = 1 << 20
	// MaxStreamNameBytes is the maximum length of a stream's name.
	MaxStreamNameBytes = 255
	// MaxHeaders limits the number of a message's headers. MaxHeaderBytes limits the total size of
	// the names and values of those headers.
	MaxHeaders     = 255
	MaxHeaderBytes = 32 << 10
)

// Default and maximum sizes of the pages that DB.ReadStream and DB.Streams return. A Limit or
// MaxBytes option above its maximum is reduced to that maximum.
const (
	DefaultPageBytes = 1 << 20
	MaxPageBytes     = 4 << 20
	MaxPageMessages  = 1 << 14
	MaxPageStreams   = 1000
)
