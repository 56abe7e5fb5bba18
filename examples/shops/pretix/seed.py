"""Turns off pretix's update check, and creates an event, a ticket, its quota and an API token."""

from datetime import UTC, datetime, timedelta

import django


def main() -> None:
    # Models can only be imported after the setup.
    django.setup()
    from django_scopes import scope
    from pretix.base.models import Organizer
    from pretix.base.settings import GlobalSettingsObject

    GlobalSettingsObject().settings.update_check_perform = False

    organizer = Organizer.objects.create(name="Shop", slug="shop")
    team = organizer.teams.create(name="API", all_events=True, all_event_permissions=True)
    team.tokens.create(name="API", token="example-token")

    with scope(organizer=organizer):
        event = organizer.events.create(
            name="Sale",
            slug="sale",
            currency="EUR",
            date_from=datetime.now(UTC) + timedelta(days=3650),
            live=True,
        )
        ticket = event.items.create(name="Ticket", default_price=10)
        event.quotas.create(name="Tickets", size=0).items.add(ticket)


if __name__ == "__main__":
    main()
