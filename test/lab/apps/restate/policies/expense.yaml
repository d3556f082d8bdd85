apiVersion: api.cerbos.dev/v1
resourcePolicy:
  version: default
  resource: expense
  rules:
    - actions: [view, attach]
      roles: [employee]
      effect: EFFECT_ALLOW
      condition: {match: {expr: R.attr.owner == P.id}}
    - actions: [submit]
      roles: [employee]
      effect: EFFECT_ALLOW
      condition: {match: {expr: R.attr.cents <= 100000}}
