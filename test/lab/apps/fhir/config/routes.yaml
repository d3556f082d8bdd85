- beans:
    - name: dataSource
      type: com.zaxxer.hikari.HikariDataSource
      properties: {jdbcUrl: "jdbc:postgresql://reports-db:5432/reports", username: reports, maximumPoolSize: 4}

- route:
    id: store-change
    from:
      uri: kafka:hapi.public.hfj_res_ver
      parameters: {brokers: "kafka:9092", groupId: reports, autoOffsetReset: earliest}
      steps:
        - setHeader: {name: change, expression: {simple: {expression: "${body}"}}}
        - to:
            uri: >-
              sql:INSERT INTO resources SELECT res_id, res_ver, res_type, CAST(res_text_vc AS jsonb)
              FROM json_to_record(json_extract_path(CAST(:#change AS json), 'after'))
              AS r(res_id bigint, res_ver bigint, res_type text, res_text_vc text) ON CONFLICT DO NOTHING

- route:
    id: count-versions
    from:
      uri: netty-http:http://{{env:HOST}}:8080/reports/versions
      steps:
        - to: {uri: "sql:SELECT count(*) FROM resources WHERE id = CAST(:#id AS bigint)?outputType=SelectOne"}
        - convertBodyTo: {type: java.lang.String}

- route:
    id: count-resources
    from:
      uri: netty-http:http://{{env:HOST}}:8080/reports/total
      steps:
        - to: {uri: "sql:SELECT count(DISTINCT id) FROM resources WHERE type = :#type?outputType=SelectOne"}
        - convertBodyTo: {type: java.lang.String}
