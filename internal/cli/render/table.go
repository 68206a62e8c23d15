package render

import (
	"slices"
	"strings"
)

// table is text in aligned columns. Its cells may be colored.
type table struct {
	indent  string
	heading []string
	rows    [][]string
}

func newTable(indent string, heading ...string) *table {
	return &table{indent: indent, heading: heading}
}

func (t *table) add(cells ...string) { t.rows = append(t.rows, cells) }

// noteHeading is the heading of a last column with free text, which needs no label when it moves below its row.
const noteHeading = "NOTE"

const columnGap = 2

// text returns the table without its empty columns. A table without rows is empty. Columns that don't fit the terminal
// move to a second line below each row, with their headings as labels.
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
	fitting := t.fittingColumns(widths, p.Width)

	var b strings.Builder
	heading := aligned(t.heading, widths[:fitting])
	b.WriteString(t.indent + p.faint(heading) + "\n")
	for _, row := range t.rows {
		b.WriteString(t.indent + aligned(row, widths[:fitting]) + "\n")
		if rest := t.labeled(row, fitting); rest != "" {
			indent := hangingIndent(t.indent+heading, p.Width)
			b.WriteString(wrap(strings.Repeat(" ", indent)+rest, p.Width, indent) + "\n")
		}
	}
	return b.String()
}

// fittingColumns returns how many columns fit a terminal, but at least one that has content. A note counts as fitting
// if there's enough room to wrap it within its column.
func (t *table) fittingColumns(widths []int, terminal int) int {
	start := len(t.indent)
	for i, width := range widths {
		if width == 0 {
			continue
		}
		if t.heading[i] == noteHeading {
			width = min(width, narrowestColumn)
		}
		if terminal > 0 && start > len(t.indent) && start+width > terminal {
			return i
		}
		start += width + columnGap
	}
	return len(widths)
}

// aligned returns the cells for which there are widths, each padded to its width.
func aligned(row []string, widths []int) string {
	line := ""
	for i, width := range widths {
		if width > 0 {
			cell := elementAt(row, i)
			line += cell + strings.Repeat(" ", width-widthOf(cell)+columnGap)
		}
	}
	return strings.TrimRight(line, " ")
}

// labeled returns the cells of a row from one column on, as in "priority 150, for 3s".
func (t *table) labeled(row []string, from int) string {
	var cells []string
	for i := from; i < len(row); i++ {
		switch {
		case row[i] == "" || row[i] == "-":
		case t.heading[i] == noteHeading:
			cells = append(cells, row[i])
		default:
			cells = append(cells, strings.ToLower(t.heading[i])+" "+row[i])
		}
	}
	return strings.Join(cells, ", ")
}

// sections joins the texts that are not empty, with an empty line between them.
func sections(texts ...string) string {
	texts = slices.DeleteFunc(texts, func(text string) bool { return text == "" })
	return strings.Join(texts, "\n")
}
