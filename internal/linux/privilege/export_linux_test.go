package privilege

// BuildHost is for the tests, which are in another package because testenv imports this one.
var BuildHost = buildHost
