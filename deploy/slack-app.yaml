# Manifest of the Slack app whose bot token Triflow uses. See docs/tutorials/alert-facts.md.
# Create the app in your own workspace and do not distribute it: Slack lets a distributed app read
# the history of a channel only once a minute.
display_information:
  name: Triflow
  description: Posts incidents, and replies to alerts with facts from telemetry.
features:
  bot_user:
    display_name: Triflow
    always_online: false
oauth_config:
  scopes:
    bot:
      - chat:write # post and edit messages
      - channels:history # find the message of an alert in a public channel
      - groups:history # the same in a private channel
settings:
  org_deploy_enabled: false
  socket_mode_enabled: false
  token_rotation_enabled: false # Triflow does not refresh its token
