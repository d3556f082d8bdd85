"""Creates the schema, one organizer with an API token and a webhook, and one event."""
from datetime import timedelta

import django
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.utils.timezone import now
from django_scopes import scopes_disabled

django.setup()

# Creating the tables from the models is much faster than running all migrations.
settings.MIGRATION_MODULES = {app.label: None for app in apps.get_app_configs()}
call_command("migrate", run_syncdb=True, skip_checks=True, verbosity=0)

with scopes_disabled():
    organizer = apps.get_model("pretixbase.Organizer").objects.create(name="Town Hall", slug="hall")
    team = organizer.teams.create(
        name="Box office", all_events=True, all_event_permissions=True, all_organizer_permissions=True
    )
    team.tokens.create(name="Box office", token="box-office")

    webhook = organizer.webhooks.create(target_url="http://crm:8080/pretix", all_events=True)
    webhook.listeners.create(action_type="pretix.event.order.placed")
    webhook.listeners.create(action_type="pretix.event.checkin")

    event = organizer.events.create(
        name="Concert",
        slug="concert",
        currency="EUR",
        date_from=now() + timedelta(days=3650),
        live=True,
        plugins="pretix.plugins.ticketoutputpdf",
    )
    event.settings.ticket_download = True
    event.settings.ticketoutput_pdf__enabled = True
    event.settings.mail_attach_tickets = False

    item = event.items.create(name="Ticket", default_price=0, admission=True)
    event.quotas.create(name="Tickets", size=1000000).items.add(item)
    event.checkin_lists.create(name="Entrance", all_products=True, allow_multiple_entries=True)
