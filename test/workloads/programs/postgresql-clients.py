"""Clients of the database on one machine. Each appends `CLIENT EVENT MS` lines to the given file."""
import sys
import threading
import time
import uuid

import psycopg2

log = open(sys.argv[1], "a", buffering=1)


def note(client, event):
    log.write(f"{client} {event} {time.time() * 1000:.0f}\n")


def write(client, cursor):
    while True:
        row = uuid.uuid4().hex
        try:
            cursor.execute("INSERT INTO written VALUES (%s)", [row])
            note(client, row)
        except psycopg2.errors.ReadOnlySqlTransaction:
            pass
        time.sleep(0.5)


def wait(client, cursor):
    """Sends nothing while it waits, so TCP alone would never notice a dead server."""
    note(client, "connected")
    cursor.execute("SELECT pg_sleep(86400)")


def keep_running(client, work, options):
    while True:
        try:
            connection = psycopg2.connect(connect_timeout=3, **options)
            try:
                connection.autocommit = True
                work(client, connection.cursor())
            finally:
                connection.close()
        except psycopg2.Error as error:
            print(time.strftime("%T"), client, str(error).splitlines()[0], flush=True)
            time.sleep(1)


clients = [(f"writer{n}", write, {"host": "db"}) for n in range(2)]
clients += [(f"waiter{n}", wait, {"host": "db"}) for n in range(3)]
# These bypass HAProxy, and so write to every member that takes itself for the primary.
clients += [
    (f"direct{n}", write, {"host": f"{n}.postgres", "tcp_user_timeout": 10_000, "keepalives_idle": 5})
    for n in range(3)
]
for client in clients:
    threading.Thread(target=keep_running, args=client).start()
