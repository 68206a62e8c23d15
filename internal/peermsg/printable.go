package peermsg

import (
	"net/netip"
	"reflect"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// maxText is the largest length of a text in a message, in bytes.
const maxText = 256

// Printable returns a text as it arrives in a message: one printable line of limited length.
func Printable(text string) string { return safetext.Fit(text, maxText) }

// printable returns a copy of a message in which every text is Printable. It finds the texts by reflection, so that no
// field can be forgotten.
func printable(m Message) Message {
	makePrintable(reflect.ValueOf(&m).Elem())
	return m
}

// makePrintable changes a value in place, but copies what the value refers to.
func makePrintable(v reflect.Value) {
	if !v.CanSet() {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(Printable(v.String()))
	case reflect.Struct:
		pointer := v.Addr().Interface()
		if address, ok := pointer.(*netip.Addr); ok {
			zone := Printable(address.Zone())
			*address = address.WithZone(zone)
			return
		}
		for i := range v.NumField() {
			makePrintable(v.Field(i))
		}
	case reflect.Slice:
		if v.Len() > 0 {
			empty := reflect.Zero(v.Type())
			copied := reflect.AppendSlice(empty, v)
			v.Set(copied)
		}
		for i := range v.Len() {
			makePrintable(v.Index(i))
		}
	case reflect.Pointer:
		if !v.IsNil() {
			copied := reflect.New(v.Type().Elem())
			copied.Elem().Set(v.Elem())
			makePrintable(copied.Elem())
			v.Set(copied)
		}
	}
}
