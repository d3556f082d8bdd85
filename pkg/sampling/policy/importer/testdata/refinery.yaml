RulesVersion: 2
Samplers:
  __default__:
    DeterministicSampler: {SampleRate: 20}
  production:
    RulesBasedSampler:
      CheckNestedFields: false
      Rules:
        - Name: drop probes
          Drop: true
          Conditions:
            - {Field: http.route, Operator: in, Value: [/healthz, /readyz]}
        - Name: keep failures of payment
          SampleRate: 1
          Scope: span
          Conditions:
            - {Field: service.name, Operator: '=', Value: payment}
            - {Field: error, Operator: exists}
        - Name: slow server errors
          SampleRate: 2
          Conditions:
            - {Fields: [http.status_code, http.response.status_code], Operator: '>=', Value: 500, Datatype: int}
            - {Field: root.duration_ms, Operator: '>', Value: 1000, Datatype: float}
        - Name: lone roots
          SampleRate: 100
          Conditions:
            - {Operator: has-root-span, Value: true}
            - {Field: '?.NUM_DESCENDANTS', Operator: '<', Value: 2, Datatype: int}
        - Name: not from here
          SampleRate: 5
          Conditions:
            - {Field: region, Operator: '!=', Value: eu}
            - {Field: name, Operator: starts-with, Value: GET}
            - {Field: user.agent, Operator: does-not-contain, Value: bot}
            - {Field: trace.parent_id, Operator: not-exists}
        - Name: the rest, by kind
          Sampler:
            EMADynamicSampler:
              GoalSampleRate: 15
              AdjustmentInterval: 15s
              FieldList: [root.http.route, service.name, http.response.status_code]
              UseTraceLength: true
  staging:
    EMAThroughputSampler:
      GoalThroughputPerSec: 100
      FieldList: [root.name]
  load-test:
    WindowedThroughputSampler: {GoalThroughputPerSec: 10, UseClusterSize: true, FieldList: [root.service.name]}
