"""Creates the schema, a user, the connection to the warehouse, a dataset and dashboards."""
from flask_migrate import upgrade
from superset.app import create_app

with create_app().app_context():
    from superset import appbuilder, db, security_manager
    from superset.connectors.sqla.models import SqlaTable, SqlMetric
    from superset.models.core import Database
    from superset.models.dashboard import Dashboard
    from superset.models.slice import Slice

    upgrade()
    appbuilder.add_permissions(update_perms=True)
    security_manager.sync_role_definitions()
    role = security_manager.find_role("Admin")
    security_manager.add_user("analyst", "Ana", "Lyst", "analyst@example.com", role, "analyst")

    warehouse = Database(database_name="warehouse", allow_run_async=True, expose_in_sqllab=True)
    warehouse.set_sqlalchemy_uri("postgresql://reports:reports@warehouse:5432/sales")
    orders = SqlaTable(table_name="orders", schema="public", catalog="sales", database=warehouse)
    db.session.add(orders)
    db.session.commit()

    orders.fetch_metadata()
    orders.metrics.append(SqlMetric(metric_name="revenue", expression="SUM(amount)"))

    for n in range(5):
        chart = Slice(slice_name=f"Revenue {n}", viz_type="table", datasource_type="table", datasource_id=orders.id, params="{}")
        db.session.add(Dashboard(dashboard_title=f"Sales {n}", slug=f"sales-{n}", published=True, slices=[chart]))

    db.session.commit()
