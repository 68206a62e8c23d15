// Package ipvstest lets you test code that uses IPVS without root or a kernel that supports it.
//
// [Fake] is an in-memory [ipvsctl.Handle] that's as strict as the kernel: it rejects the same operations with the
// same errors. Create one with [NewFake] and pass it to the code under test. You can then inject failures with
// [Fake.Refuse] and [Fake.FailReads], simulate connections with [Fake.Traffic], and see which operations arrived
// with [Fake.Log]. [FakeSync] is an in-memory [ipvsctl.SyncHandle].
//
// [Contract] and [SyncContract] are test suites for implementations of those two interfaces. The fakes and the real
// kernel both pass them, which keeps the fakes realistic.
//
// [Everything] and [Pools] return sample tables: one that uses every attribute, and one of the size that you ask
// for.
package ipvstest
