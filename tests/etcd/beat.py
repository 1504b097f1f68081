"""Beat: records regularly that the PostgreSQL on a host accepts writes.

    beat.py ADDRESS FILE

Each line has the time in nanoseconds, and the timeline. Each new primary begins a new timeline.
"""

import sys
import time

import psycopg2

PAUSE_S = 0.02
CONNECT_S = 2
# A standby refuses this query, because it cannot begin a transaction that writes.
QUERY = "SELECT pg_current_xact_id(), substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"


def main(address, path):
    connection = None
    with open(path, "a", buffering=1, encoding="ascii") as beats:
        while True:
            time.sleep(PAUSE_S)
            try:
                if not connection or connection.closed:
                    connection = psycopg2.connect(host=address, user="postgres", connect_timeout=CONNECT_S)
                    connection.autocommit = True
                with connection.cursor() as cursor:
                    cursor.execute(QUERY)
                    timeline = int(cursor.fetchone()[1], 16)
            except psycopg2.Error:
                continue
            beats.write(f"{time.monotonic_ns()} {timeline}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
