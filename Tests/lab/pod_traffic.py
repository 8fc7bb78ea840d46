"""Runs in a Pod, with a minimal Python. `serve` answers on port 8080. `ask NAME...` starts 25 requests a second for each
name, each with its own lookup and connection, until its input ends; then it prints one line for each request.
`sample NAME` records which Pod answers, over TCP and UDP."""

import socket
import sys
import threading
import time

CONNECTION_SECONDS = 5
LONGEST_RUN_SECONDS = 900


def answer(connection):
    with connection:
        if connection.recv(1024):
            connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + socket.gethostname().encode() + b"\n")


def answer_datagrams():
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("", 8080))
    while True:
        server.sendto(socket.gethostname().encode(), server.recvfrom(1024)[1])


def serve():
    threading.Thread(target=answer_datagrams).start()
    server = socket.create_server(("", 8080), backlog=1024)
    while True:
        threading.Thread(target=answer, args=(server.accept()[0],)).start()


def request(name, results):
    began = time.time()
    try:
        with socket.create_connection((name.encode(), 80), CONNECTION_SECONDS) as connection:
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            outcome = "ok" if b" 200 " in connection.recv(1024) else "empty answer"
    except OSError as error:
        outcome = f"{name}: {error}"
    results.append(f"{began:.2f} {time.time() - began:.3f} {outcome}")


def ask(*names):
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    print("started", flush=True)
    results, threads, end = [], [], time.monotonic() + LONGEST_RUN_SECONDS
    while (reader.is_alive() or len(threads) < 500) and time.monotonic() < end:
        for name in names:
            threads.append(threading.Thread(target=request, args=(name, results)))
            threads[-1].start()
        time.sleep(0.04)
    for thread in threads:
        thread.join()
    print("\n".join(sorted(results)))


def sample(name):
    """Prints a line after 1,000 and after 3,000 rounds, and ends 2,000 rounds after its input."""
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    address, results, left = socket.getaddrinfo(name.encode(), 80, socket.AF_INET)[0][4], [], 2000
    while left:
        for transport, kind in (("TCP", socket.SOCK_STREAM), ("UDP", socket.SOCK_DGRAM)):
            began = time.time()
            with socket.socket(type=kind) as channel:
                channel.settimeout(CONNECTION_SECONDS)
                try:
                    # A port that was used before would continue that UDP flow.
                    channel.bind(("", 2000 + len(results) % 30_000 if transport == "UDP" else 0))
                    channel.connect(address)
                    channel.send(b"?")
                    outcome = channel.recv(1024).split()[-1].decode()
                except (OSError, IndexError) as error:
                    outcome = repr(error)
            results.append(f"{transport} {began:.3f} {outcome}")
        if len(results) in (2000, 6000):
            print("running", flush=True)
        left -= not reader.is_alive()
        time.sleep(0.003)
    print("\n".join(results))


if __name__ == "__main__":
    {"serve": serve, "ask": ask, "sample": sample}[sys.argv[1]](*sys.argv[2:])
