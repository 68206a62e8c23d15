package main

import (
	"reflect"
	"testing"
)

func TestEachTestIsDealtToOneGuest(t *testing.T) {
	one := name{"a", "TestOne"}
	two := name{"a", "TestTwo"}
	three := name{"b", "TestThree"}
	tests := []struct {
		tests []name
		want  [][]name
	}{
		{nil, [][]name{}},
		{[]name{one}, [][]name{{one}}},
		{[]name{one, two, three}, [][]name{{one, three}, {two}}},
	}
	for _, test := range tests {
		if got := deal(test.tests, 2); !reflect.DeepEqual(got, test.want) {
			t.Errorf("deal(%v) = %v, want %v", test.tests, got, test.want)
		}
	}
}

func TestOtherKernelsGetTheAddressTestsOfTheSelectedPackages(t *testing.T) {
	const netif = module + "internal/linux/netif"
	tunnel := name{netif, "TestTunnel"}
	r := runner{packages: []string{"./internal/..."}, found: outcomes{tunnel: passed}}
	want := []name{{netif, "TestKernel.*"}, tunnel}
	if got := r.onEveryKernel([]name{tunnel}); !reflect.DeepEqual(got, want) {
		t.Errorf("the other kernels run %v, want %v", got, want)
	}
}
