"""A simulated notebook that opens database connections and never closes them."""
import time

import psycopg2

connections = []

while True:
    try:
        connections.append(psycopg2.connect(user="analyst", password="analyst"))
    except psycopg2.OperationalError:
        time.sleep(0.5)
