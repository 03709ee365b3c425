package interleave

// RunCases is Test without the rebuild.
var RunCases = runCases
