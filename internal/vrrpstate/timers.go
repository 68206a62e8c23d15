package vrrpstate

// MasterDownIntervals is after how many advert intervals without an advert a master counts as silent (RFC 9568, 6.1).
// A backup takes over its skew time later, which is less than one more interval.
const MasterDownIntervals = 3
