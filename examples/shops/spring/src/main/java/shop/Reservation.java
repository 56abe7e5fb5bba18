package shop;

/** One unit that Redis has set aside for a user. Its text is the message, and the entry of the outbox. */
record Reservation(long product, long user) {
  static Reservation parse(String text) {
    String[] parts = text.split(":");
    return new Reservation(Long.parseLong(parts[0]), Long.parseLong(parts[1]));
  }

  String text() {
    return product + ":" + user;
  }
}
