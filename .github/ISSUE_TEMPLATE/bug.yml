name: Bug
description: Report incorrect behavior
labels: [bug]
body:
  - type: textarea
    id: what
    attributes:
      label: Actual and expected behavior
      description: Which guarantee, sentence of the documentation or section of the paper does it break?
    validations:
      required: true
  - type: input
    id: seed
    attributes:
      label: Seed
      description: The seed of the failing simulation or property test, or "none" for a real cluster.
      placeholder: '7'
    validations:
      required: true
  - type: textarea
    id: trace
    attributes:
      label: Trace
      description: The trace of that run, or of each node of the cluster around the event. Attach it if it is long.
      render: text
    validations:
      required: true
  - type: textarea
    id: reproduce
    attributes:
      label: How to reproduce it
      description: The smallest program or command you have, with the options given to each node.
      render: ts
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The versions of quorate, Node or the browser, and the operating system.
      placeholder: quorate-raft 1.0.0, Node 20.19.0, Linux
    validations:
      required: true
  - type: checkboxes
    id: lost
    attributes:
      label: Impact
      options:
        - label: A committed entry was lost or changed, or two nodes applied different entries.
        - label: A node or the cluster stopped making progress.
