package render

import (
	"slices"
	"strings"
)

// table is text in aligned columns. Its cells may be coloured.
type table struct {
	indent  string
	heading []string
	rows    [][]string
}

func newTable(indent string, heading ...string) *table {
	return &table{indent: indent, heading: heading}
}

func (t *table) add(cells ...string) { t.rows = append(t.rows, cells) }

// text returns the table without its empty columns. A table without rows is empty.
func (t *table) text(p Paint) string {
	if len(t.rows) == 0 {
		return ""
	}
	widths := make([]int, len(t.heading))
	for _, row := range t.rows {
		for i, cell := range row {
			if cell != "" {
				widths[i] = max(widths[i], widthOf(cell), widthOf(t.heading[i]))
			}
		}
	}

	const gap = 2 // between columns
	var b strings.Builder
	rows := append([][]string{t.heading}, t.rows...)
	for n, row := range rows {
		line := ""
		for i, cell := range row {
			if widths[i] > 0 {
				padding := widths[i] - widthOf(cell) + gap
				line += cell + strings.Repeat(" ", padding)
			}
		}
		line = strings.TrimRight(line, " ")
		if n == 0 {
			line = p.faint(line)
		}
		b.WriteString(t.indent + line + "\n")
	}
	return b.String()
}

// sections joins the texts that are not empty, with an empty line between them.
func sections(texts ...string) string {
	texts = slices.DeleteFunc(texts, func(text string) bool { return text == "" })
	return strings.Join(texts, "\n")
}
