name: Wrong diagnosis
description: Triflow named a wrong cause, missed a fault, or paged for nothing.
labels: [diagnosis]
body:
  - type: dropdown
    id: kind
    attributes:
      label: What was wrong?
      options:
        - The cause
        - A fact
        - A fault did not page
        - A page was false or repeated
    validations:
      required: true
  - type: textarea
    id: fault
    attributes:
      label: What really happened?
      description: Name the faulty service or dependency, when the fault began and ended (UTC), and how you found the cause.
    validations:
      required: true
  - type: textarea
    id: facts
    attributes:
      label: What did Triflow show?
      description: >-
        Paste the output of `triflow incidents show ID`, which includes the facts. Without an incident, paste the output of
        `triflow diff --start START --end END`. Say whether the fact that decided it for you is listed.
      render: text
    validations:
      required: true
  - type: textarea
    id: bundle
    attributes:
      label: Bundle
      description: >-
        Run `triflow incidents export ID incident.bundle`, or select **Export** > **Download bundle**, and attach the file in a ZIP archive.
        It lets us repeat the diagnosis with `triflow diagnose incident.bundle`. Without an incident, attach an OTLP export of the fault and the ten minutes before it.
  - type: checkboxes
    id: privacy
    attributes:
      label: Private data
      description: >-
        Attachments are public. A bundle contains metrics, sampled traces, SQL statements, log text and error messages.
        Triflow masks the credentials that it recognizes, but not personal data.
      options:
        - label: I may publish everything that I have pasted or attached.
          required: true
  - type: input
    id: version
    attributes:
      label: Output of `triflow --version`
    validations:
      required: true
  - type: input
    id: instrumentation
    attributes:
      label: Languages, instrumentation and sampling
      placeholder: Java agent 2.20, postgres_exporter, a Collector that keeps 10 % of the traces
