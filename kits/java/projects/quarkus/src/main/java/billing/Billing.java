package billing;

import jakarta.enterprise.context.ApplicationScoped;
import org.eclipse.microprofile.reactive.messaging.Incoming;
import org.eclipse.microprofile.reactive.messaging.Outgoing;

/** Produces an invoice for each order. */
@ApplicationScoped
public class Billing {
  @Incoming("orders") @Outgoing("invoices")
  public String bill(String order) { return "invoice for " + order; }
}
