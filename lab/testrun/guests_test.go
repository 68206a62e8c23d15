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
