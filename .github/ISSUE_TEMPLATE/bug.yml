name: Bug report
description: Haldir does something wrong, or says something untrue.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: This report is public. Remove passwords and the URLs of webhooks, and never post pair.key. For a vulnerability, follow SECURITY.md instead.
  - type: textarea
    id: what
    attributes:
      label: What happened?
      description: Say what you did, what you expected, and what clients noticed.
    validations:
      required: true
  - type: textarea
    id: version
    attributes:
      label: haldir version
      description: From each node, with its distribution and `uname -r`.
      render: text
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: haldir status --all
      description: From each node, if possible while the fault lasts.
      render: text
  - type: textarea
    id: doctor
    attributes:
      label: haldir doctor
      description: As root, from each node and from an affected real server.
      render: text
  - type: textarea
    id: configuration
    attributes:
      label: Configuration
      render: toml
