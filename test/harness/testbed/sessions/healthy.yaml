# One hour without faults: rolling deployments, scaling and traffic growth.
duration: 3600
rate: 2
growth: 3
steps:
  - name: catalog-1.1.0
    at: 300
    action: deploy
    service: catalog
    version: 1.1.0
  - name: storefront-scaling
    at: 600
    for: 1200
    action: scale
    service: storefront
  - name: payments-1.1.0
    at: 900
    action: deploy
    service: payments
    version: 1.1.0
  - name: orders-1.1.0
    at: 1200
    action: deploy
    service: orders
    version: 1.1.0
  - name: catalog-scaling
    at: 1500
    for: 1500
    action: scale
    service: catalog
  - name: storefront-1.1.0
    at: 2100
    action: deploy
    service: storefront
    version: 1.1.0
  - name: payments-scaling
    at: 2400
    action: scale
    service: payments
  - name: catalog-1.2.0
    at: 2700
    action: deploy
    service: catalog
    version: 1.2.0
  - name: orders-1.2.0
    at: 3300
    action: deploy
    service: orders
    version: 1.2.0
