"""Runs in a Pod, with a minimal Python. `serve [VERSION]` answers on port 8080. `ask NAME PORT RATE CONTROL`
starts RATE requests a second, each with its own lookup and connection, and as many to port 80 of the name CONTROL. It
prints one line for each request, until its input ends. `revisit NAME SOURCE...` sends one from each of these ports.
`sample NAME` records which Pod answers, over TCP and UDP."""

import os
import socket
import sys
import threading
import time

CONNECTION_SECONDS = 10
LONGEST_RUN_SECONDS = 1800
# The server creates this file when it accepts connections.
LISTENING = "/tmp/listening"
# The place of tcpi_total_retrans in struct tcp_info of linux/tcp.h. It counts repeated SYNs too.
RETRANSMISSIONS = slice(100, 104)


def answer(connection, version):
    with connection:
        if connection.recv(1024):
            connection.sendall(f"HTTP/1.0 200 OK\r\nServer: {version}\r\n\r\n{socket.gethostname()}\n".encode())


def answer_datagrams():
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("", 8080))
    while True:
        server.sendto(socket.gethostname().encode(), server.recvfrom(1024)[1])


def serve(version="web"):
    """As the first process of a container it ignores SIGTERM, so it serves until the Pod's grace period ends."""
    threading.Thread(target=answer_datagrams).start()
    server = socket.create_server(("", 8080), backlog=1024)
    open(LISTENING, "w").close()
    while True:
        threading.Thread(target=answer, args=(server.accept()[0], version)).start()


def request(role, name, port, source_port=0):
    """Tries one address only: a second attempt would hide a wrong answer of the name server."""
    began, stage, repeats, lookup = time.time(), "lookup", 0, 0
    try:
        family, _, _, _, (address, *_) = socket.getaddrinfo(name.encode(), port, type=socket.SOCK_STREAM)[0]
        lookup = time.time() - began
        with socket.socket(family) as connection:
            connection.settimeout(CONNECTION_SECONDS)
            if source_port:
                stage = "binding"
                connection.bind(("", source_port))
            try:
                stage = f"connection to {address}"
                connection.connect((address.encode(), port))
                stage = f"answer of {address}"
                connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
                text = b""
                while not text.partition(b"\r\n\r\n")[2] and (more := connection.recv(1024)):
                    text += more
            finally:
                source_port = connection.getsockname()[1]
                info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, RETRANSMISSIONS.stop)
                repeats = int.from_bytes(info[RETRANSMISSIONS], sys.byteorder)
        words = text.decode().split()
        outcome = f"ok {words[-2]} {words[-1]}" if "200" in words else f"failed {stage}: empty"
    except OSError as error:
        outcome = f"failed {stage}: {error}"
    times = f"{began:.3f} {time.time() - began:.3f} {lookup:.3f}"
    # One write, so that the lines of threads do not mix.
    os.write(1, f"{role} {times} {source_port} {repeats} {outcome}\n".encode())


def ask(name, port, rate, control):
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    end = time.monotonic() + LONGEST_RUN_SECONDS
    while reader.is_alive():
        if time.monotonic() > end:
            sys.exit(f"the input did not end within {LONGEST_RUN_SECONDS} s")
        for target in (("request", name, int(port)), ("control", control, 80)):
            threading.Thread(target=request, args=target).start()
        time.sleep(1 / int(rate))


def revisit(name, *source_ports):
    for source_port in source_ports:
        threading.Thread(target=request, args=("request", name, 80, int(source_port))).start()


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
    {"serve": serve, "ask": ask, "revisit": revisit, "sample": sample}[sys.argv[1]](*sys.argv[2:])
