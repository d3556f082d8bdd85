receivers:
  file_log: {include: [/srv/log/web.log], resource: {service.name: web}}
service:
  pipelines:
    logs: {receivers: [file_log]}
