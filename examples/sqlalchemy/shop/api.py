"""The HTTP routes."""

from fastapi import FastAPI, HTTPException, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse, Response
from prometheus_client import CONTENT_TYPE_LATEST, generate_latest
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import Session, sessionmaker
from starlette.types import Lifespan

from .orders import OverLimitError, place_order
from .schemas import Name, NewOrder, Placed, Total
from .tables import CustomerTotal, Order


def create_app(sessions: sessionmaker[Session], lifespan: Lifespan[FastAPI]) -> FastAPI:
    app = FastAPI(title="shop", lifespan=lifespan)

    @app.post("/orders", status_code=201)
    def post_order(order: NewOrder) -> Placed:
        try:
            return Placed(order_no=order.order_no, event_id=place_order(sessions, order))
        except OverLimitError as error:
            raise HTTPException(422, str(error)) from error
        except IntegrityError as error:
            with sessions() as session:
                if session.get(Order, order.order_no):
                    raise HTTPException(409, "an order with this order_no already exists") from error
            raise

    @app.get("/customers/{customer}")
    def get_total(customer: Name) -> Total:
        with sessions() as session:
            row = session.get(CustomerTotal, customer)
            return Total.model_validate(row, from_attributes=True) if row else Total(customer=customer)

    @app.get("/metrics")
    def get_metrics() -> Response:
        return Response(generate_latest(), media_type=CONTENT_TYPE_LATEST)

    @app.exception_handler(RequestValidationError)
    def invalid(_: Request, error: RequestValidationError) -> JSONResponse:
        causes = (f"{'.'.join(map(str, cause['loc']))}: {cause['msg']}" for cause in error.errors())
        return JSONResponse({"detail": "; ".join(causes)}, 400)

    return app
